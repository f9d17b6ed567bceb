# SPDX-License-Identifier: Apache-2.0
# The driver's image, from build-image.
image:
  repository: localhost/lumeofs-csi
  tag: "0.5.0"
  pullPolicy: IfNotPresent
imagePullSecrets: []

# False for a LumeoFS cluster without keys, which needs `metad` with a directory.
authentication: true
# HOST[,HOST...][:/DIR]. Default: the servers in the controller's key.
metad: ""

# Whether the chart includes the release's namespace, as the plain manifests do.
createNamespace: false
# The namespace for the keys. It must hold no other Secrets, and it survives `helm uninstall`.
keys:
  namespace: lumeofs-keys
  createNamespace: true

storageClass:
  create: true
  name: lumeofs
  isDefault: false
  reclaimPolicy: Delete
  mountOptions: []
  # policy, inodes, trash, applyFsGroup. Kubernetes does not allow changing them later.
  parameters: {}

controller:
  # One is active, and the others stand by.
  replicas: 2
  # Recreate starts no pod while an old one is on a node that does not respond.
  strategy: RollingUpdate
  # Empty: none. GKE admits the system-* classes only with a ResourceQuota for them.
  priorityClassName: system-cluster-critical
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []

sidecars:
  images:
    provisioner: registry.k8s.io/sig-storage/csi-provisioner:v5.2.0
    attacher: registry.k8s.io/sig-storage/csi-attacher:v4.8.1
    resizer: registry.k8s.io/sig-storage/csi-resizer:v1.13.2
    snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.2.1
  resources:
    requests: {cpu: 10m, memory: 32Mi}

# A PodMonitor for the sidecars' metrics. It needs the Prometheus Operator.
podMonitor:
  create: false
  labels: {}

# The clients of all volumes of a node share these requests. They normally run in the guard's pod.
# A memory limit is refused: reaching it would kill the clients.
guard:
  resources:
    requests: {cpu: 250m, memory: 256Mi}
node:
  resources:
    requests: {cpu: 100m, memory: 64Mi}
  # These apply to the guard's pod too.
  kubeletDir: /var/lib/kubelet
  # It must rank above all applications, or these pods can be evicted under their mounts.
  priorityClassName: system-node-critical
  # It lets the cluster recognise a reboot. Empty: the pods get none.
  machineIdFile: /etc/machine-id
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{operator: Exists}]

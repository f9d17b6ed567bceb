# SPDX-License-Identifier: Apache-2.0
# The controller itself uses only the Secrets of lumeofs-keys. The other rights are for its sidecars.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lumeofs-controller, namespace: lumeofs}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: lumeofs-keys}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: lumeofs-keys}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: lumeofs}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: lumeofs}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: lumeofs}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: lumeofs}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: lumeofs-controller}
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [get, list, watch, patch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments/status]
    verbs: [patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots, volumesnapshotclasses]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: lumeofs-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: lumeofs}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lumeofs-controller, namespace: lumeofs}
spec:
  # One at a time: the controller serialises the operations on a volume in its memory.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: lumeofs-controller}
  template:
    metadata:
      labels: {app: lumeofs-controller}
    spec:
      serviceAccountName: lumeofs-controller
      priorityClassName: system-cluster-critical
      nodeSelector: {kubernetes.io/os: linux}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      volumes: [{name: socket, emptyDir: {}}]
      containers:
        - name: controller
          image: lumeofs-csi
          command: [lumeofs-csi, controller]
          args:
            - --endpoint=/run/csi/socket  # the default of the sidecars
            - --secret-namespace=lumeofs-keys
            - --key-secret=lumeofs.controller
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &socket [{name: socket, mountPath: /run/csi}]
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v5.2.0
          args: [--leader-election, --timeout=60s]
          securityContext: *unprivileged
          volumeMounts: *socket
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.8.1
          args: [--leader-election, --timeout=60s]
          securityContext: *unprivileged
          volumeMounts: *socket
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v1.13.2
          args: [--leader-election, --timeout=60s, --handle-volume-inuse-error=false]
          securityContext: *unprivileged
          volumeMounts: *socket
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.2.1
          args: [--leader-election, --timeout=60s]
          securityContext: *unprivileged
          volumeMounts: *socket

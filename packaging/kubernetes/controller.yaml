# SPDX-License-Identifier: Apache-2.0
# Generated from chart/templates/controller.yaml by ./generate.
---
# The controller itself uses only the Secrets of volumes and its Lease. The other rights are for its
# sidecars.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lumeofs-controller, namespace: "lumeofs"}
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
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: "lumeofs"}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: "lumeofs-keys"}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: "lumeofs"}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: "lumeofs-keys"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: "lumeofs"}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: "lumeofs"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: "lumeofs"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lumeofs-controller, namespace: "lumeofs"}
spec:
  # The holder of the Lease is active. The sidecars of the others wait for their controller.
  replicas: 2
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: lumeofs-controller}
  template:
    metadata:
      labels: {app: lumeofs-controller}
      annotations: {kubectl.kubernetes.io/default-container: controller}
    spec:
      serviceAccountName: lumeofs-controller
      priorityClassName: "system-cluster-critical"
      nodeSelector: {"kubernetes.io/os":"linux"}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: lumeofs-controller}
          matchLabelKeys: [pod-template-hash]  # the pods that an upgrade replaces do not count
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      volumes: [{name: socket, emptyDir: {}}]
      containers:
        - name: controller
          image: "lumeofs-csi"
          imagePullPolicy: IfNotPresent
          command: [lumeofs-csi, controller]
          args:
            - --endpoint=/run/csi/socket  # the default of the sidecars
            - --secret-namespace=lumeofs-keys
            - --key-secret=lumeofs.controller
            - --lease=lumeofs/lumeofs-controller
          # The sidecars of a hung controller keep their Leases until it is killed.
          startupProbe:
            exec: {command: [lumeofs-csi, probe, /run/csi/socket]}
            timeoutSeconds: 10
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            exec: {command: [lumeofs-csi, probe, /run/csi/socket]}
            timeoutSeconds: 10
            periodSeconds: 5
            failureThreshold: 2
            terminationGracePeriodSeconds: 1
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
        # The sidecars have no probes: beside a standby they serve no health check yet.
        - name: provisioner
          image: "registry.k8s.io/sig-storage/csi-provisioner:v5.2.0"
          args:
            - --leader-election
            - --leader-election-retry-period=2s
            - --timeout=60s
            - --http-endpoint=:8080
            - --extra-create-metadata
          ports: [{name: provisioner, containerPort: 8080}]
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
        - name: attacher
          image: "registry.k8s.io/sig-storage/csi-attacher:v4.8.1"
          args:
            - --leader-election
            - --leader-election-retry-period=2s
            - --timeout=60s
            - --http-endpoint=:8081
          ports: [{name: attacher, containerPort: 8081}]
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
        - name: resizer
          image: "registry.k8s.io/sig-storage/csi-resizer:v1.13.2"
          args:
            - --leader-election
            - --leader-election-retry-period=2s
            - --timeout=60s
            - --http-endpoint=:8082
            - --handle-volume-inuse-error=false
          ports: [{name: resizer, containerPort: 8082}]
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: socket, mountPath: /run/csi}]
        - name: snapshotter
          image: "registry.k8s.io/sig-storage/csi-snapshotter:v8.2.1"
          args:
            - --leader-election
            - --leader-election-retry-period=2s
            - --timeout=60s
            - --http-endpoint=:8083
          ports: [{name: snapshotter, containerPort: 8083}]
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: socket, mountPath: /run/csi}]

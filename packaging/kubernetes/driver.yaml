# SPDX-License-Identifier: Apache-2.0
# Generated from chart/templates/driver.yaml by ./generate.
---
apiVersion: v1
kind: Namespace
metadata:
  name: "lumeofs"
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
# Holds only keys, since RBAC cannot limit the controller to some Secrets of a namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: "lumeofs-keys"
  annotations: {helm.sh/resource-policy: keep}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: "lumeofs"
provisioner: csi.lumeofs
allowVolumeExpansion: true
reclaimPolicy: Delete
parameters:
  csi.storage.k8s.io/node-stage-secret-name: ${pv.name}
  csi.storage.k8s.io/node-stage-secret-namespace: "lumeofs-keys"
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.lumeofs}
spec:
  attachRequired: true  # keeps a ReadWriteOnce volume on one node
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]

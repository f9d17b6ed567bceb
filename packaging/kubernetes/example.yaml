# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: example}
spec:
  storageClassName: lumeofs
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: example}
spec:
  volumes: [{name: data, persistentVolumeClaim: {claimName: example}}]
  containers:
    - name: shell
      image: busybox:1.36
      command: [sh, -c, "df -h /data && exec sleep 86400"]
      volumeMounts: [{name: data, mountPath: /data}]

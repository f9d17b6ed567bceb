# SPDX-License-Identifier: Apache-2.0
# Generated from chart/templates/node.yaml by ./generate.
---
# The two pods of each node. Each keeps the mounts alive while the other is replaced, which needs
# hostPID and maxSurge. A stopping pod exits as soon as it has handed its mounts over.
# Set no memory limit: either pod may run the clients of all volumes.
#
# Answers the kubelet's calls.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: lumeofs-node
  namespace: "lumeofs"
spec:
  selector:
    matchLabels: {app: lumeofs-node}
  minReadySeconds: 5
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: lumeofs-node}
    spec:
      automountServiceAccountToken: false
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: "system-node-critical"
      terminationGracePeriodSeconds: 600
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations: [{"operator":"Exists"}]
      containers:
        - name: node
          image: "lumeofs-csi"
          imagePullPolicy: IfNotPresent
          command:
            - lumeofs-csi
            - node
            - --node-id=$(NODE_NAME)
            - "--kubelet-dir=/var/lib/kubelet"
            - --probe-socket=/run/probe/socket
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          startupProbe:
            exec: {command: [lumeofs-csi, probe, /run/probe/socket]}
            timeoutSeconds: 10
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            exec: {command: [lumeofs-csi, probe, /run/probe/socket]}
            timeoutSeconds: 10
            periodSeconds: 30
            failureThreshold: 10
          resources: {"requests":{"cpu":"100m","memory":"64Mi"}}
          securityContext: {privileged: true, runAsUser: 0, readOnlyRootFilesystem: true}
          volumeMounts:
            - {name: kubelet, mountPath: "/var/lib/kubelet", mountPropagation: Bidirectional}
            - {name: state, mountPath: /run/lumeofs-csi}
            - {name: machine-id, mountPath: /etc/machine-id, readOnly: true}
            - {name: probe, mountPath: /run/probe}
      volumes:
        - name: kubelet
          hostPath: {path: "/var/lib/kubelet", type: Directory}
        - name: state
          hostPath: {path: /run/lumeofs-csi, type: DirectoryOrCreate}
        - name: machine-id
          hostPath: {path: "/etc/machine-id", type: FileOrCreate}
        - {name: probe, emptyDir: {}}
---
# Runs the clients. It has no probe, because killing it would fail their unsynced changes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: lumeofs-guard
  namespace: "lumeofs"
spec:
  selector:
    matchLabels: {app: lumeofs-guard}
  minReadySeconds: 5
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: lumeofs-guard}
    spec:
      automountServiceAccountToken: false
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: "system-node-critical"
      terminationGracePeriodSeconds: 600
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations: [{"operator":"Exists"}]
      containers:
        - name: guard
          image: "lumeofs-csi"
          imagePullPolicy: IfNotPresent
          command: [lumeofs-csi, guard]
          resources: {"requests":{"cpu":"250m","memory":"256Mi"}}
          securityContext: {privileged: true, runAsUser: 0, readOnlyRootFilesystem: true}
          volumeMounts:
            - {name: kubelet, mountPath: "/var/lib/kubelet", mountPropagation: Bidirectional}
            - {name: state, mountPath: /run/lumeofs-csi}
            - {name: machine-id, mountPath: /etc/machine-id, readOnly: true}
      volumes:
        - name: kubelet
          hostPath: {path: "/var/lib/kubelet", type: Directory}
        - name: state
          hostPath: {path: /run/lumeofs-csi, type: DirectoryOrCreate}
        - name: machine-id
          hostPath: {path: "/etc/machine-id", type: FileOrCreate}

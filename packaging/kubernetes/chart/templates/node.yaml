# SPDX-License-Identifier: Apache-2.0
{{- $node := .Values.node }}
{{- $kubelet := clean $node.kubeletDir }}
{{- range $role := list "node" "guard" }}
{{- $resources := (get $.Values $role).resources | default dict }}
{{- if dig "limits" "memory" "" $resources }}
{{- fail (print $role ".resources must have no memory limit: bound the caches with mount options") }}
{{- end }}
---
{{- if eq $role "node" }}
# The two pods of each node. Each keeps the mounts alive while the other is replaced, which needs
# hostPID and maxSurge. A stopping pod exits as soon as it has handed its mounts over.
# Set no memory limit: either pod may run the clients of all volumes.
#
# Answers the kubelet's calls.
{{- else }}
# Runs the clients. It has no probe, because killing it would fail their unsynced changes.
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: lumeofs-{{ $role }}
  namespace: {{ quote $.Release.Namespace }}
spec:
  selector:
    matchLabels: {app: lumeofs-{{ $role -}} }
  minReadySeconds: 5
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: lumeofs-{{ $role -}} }
    spec:
      automountServiceAccountToken: false
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- with $node.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: 600
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      nodeSelector: {{ toJson $node.nodeSelector }}
      tolerations: {{ toJson $node.tolerations }}
      containers:
        - name: {{ $role }}
          {{- include "lumeofs.image" $ | nindent 10 }}
          {{- if eq $role "node" }}
          command:
            - lumeofs-csi
            - node
            - --node-id=$(NODE_NAME)
            - {{ print "--kubelet-dir=" $kubelet | quote }}
            - --probe-socket=/run/probe/socket
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          {{- include "lumeofs.probes" (dict "socket" "/run/probe/socket" "period" 30 "failures" 10) | nindent 10 }}
          {{- else }}
          command: [lumeofs-csi, guard]
          {{- end }}
          resources: {{ toJson $resources }}
          securityContext: {privileged: true, runAsUser: 0, readOnlyRootFilesystem: true}
          volumeMounts:
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - {name: state, mountPath: /run/lumeofs-csi}
            {{- if $node.machineIdFile }}
            - {name: machine-id, mountPath: /etc/machine-id, readOnly: true}
            {{- end }}
            {{- if eq $role "node" }}
            - {name: probe, mountPath: /run/probe}
            {{- end }}
      volumes:
        - name: kubelet
          hostPath: {path: {{ quote $kubelet }}, type: Directory}
        - name: state
          hostPath: {path: /run/lumeofs-csi, type: DirectoryOrCreate}
        {{- with $node.machineIdFile }}
        - name: machine-id
          hostPath: {path: {{ quote . }}, type: FileOrCreate}
        {{- end }}
        {{- if eq $role "node" }}
        - {name: probe, emptyDir: {}}
        {{- end }}
{{- end }}

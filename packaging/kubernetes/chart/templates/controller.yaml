# SPDX-License-Identifier: Apache-2.0
{{- $namespace := quote .Release.Namespace }}
{{- if and (not .Values.authentication) (not (regexMatch ":(@[^/]+)?/[^/]" .Values.metad)) }}
{{- fail "without authentication, set metad to HOSTS:/DIR" }}
{{- end }}
{{- $sidecars := list "provisioner" "attacher" "resizer" "snapshotter" }}
---
# The controller itself uses only the Secrets of volumes and its Lease. The other rights are for its
# sidecars.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lumeofs-controller, namespace: {{ $namespace -}} }
{{- if .Values.authentication }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: {{ quote .Values.keys.namespace -}} }
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: {{ quote .Values.keys.namespace -}} }
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: {{ $namespace -}} }]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lumeofs-controller, namespace: {{ $namespace -}} }
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lumeofs-controller, namespace: {{ $namespace -}} }
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lumeofs-controller}
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: {{ $namespace -}} }]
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
subjects: [{kind: ServiceAccount, name: lumeofs-controller, namespace: {{ $namespace -}} }]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lumeofs-controller, namespace: {{ $namespace -}} }
spec:
  # The holder of the Lease is active. The sidecars of the others wait for their controller.
  replicas: {{ .Values.controller.replicas }}
  strategy: {type: {{ .Values.controller.strategy -}} }
  selector:
    matchLabels: {app: lumeofs-controller}
  template:
    metadata:
      labels: {app: lumeofs-controller}
      annotations: {kubectl.kubernetes.io/default-container: controller}
    spec:
      serviceAccountName: lumeofs-controller
      {{- with .Values.controller.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      {{- with .Values.controller.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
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
          {{- include "lumeofs.image" . | nindent 10 }}
          command: [lumeofs-csi, controller]
          args:
            - --endpoint=/run/csi/socket  # the default of the sidecars
            {{- if .Values.authentication }}
            - --secret-namespace={{ .Values.keys.namespace }}
            - --key-secret=lumeofs.controller
            {{- end }}
            - --lease={{ .Release.Namespace }}/lumeofs-controller
            {{- with .Values.metad }}
            - {{ print "--metad=" . | quote }}
            {{- end }}
          # The sidecars of a hung controller keep their Leases until it is killed.
          {{- include "lumeofs.probes" (dict "socket" "/run/csi/socket" "period" 5 "failures" 2 "grace" 1) | nindent 10 }}
          resources: {{ toJson .Values.controller.resources }}
          {{- include "lumeofs.unprivileged" . | nindent 10 }}
        # The sidecars have no probes: beside a standby they serve no health check yet.
        {{- range $index, $name := $sidecars }}
        - name: {{ $name }}
          image: {{ get $.Values.sidecars.images $name | quote }}
          args:
            - --leader-election
            - --leader-election-retry-period=2s
            - --timeout=60s
            - --http-endpoint=:{{ add 8080 $index }}
            {{- if eq $name "provisioner" }}
            - --extra-create-metadata
            {{- else if eq $name "resizer" }}
            - --handle-volume-inuse-error=false
            {{- end }}
          ports: [{name: {{ $name }}, containerPort: {{ add 8080 $index -}} }]
          resources: {{ toJson $.Values.sidecars.resources }}
          {{- include "lumeofs.unprivileged" $ | nindent 10 }}
        {{- end }}
{{- if .Values.podMonitor.create }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: lumeofs-controller
  namespace: {{ $namespace }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  selector:
    matchLabels: {app: lumeofs-controller}
  podMetricsEndpoints:
    {{- range $sidecars }}
    - port: {{ . }}
    {{- end }}
{{- end }}

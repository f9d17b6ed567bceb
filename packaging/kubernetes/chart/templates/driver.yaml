# SPDX-License-Identifier: Apache-2.0
{{- if .Values.createNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Release.Namespace | quote }}
  labels: {pod-security.kubernetes.io/enforce: privileged}
{{- end }}
{{- if and .Values.authentication (eq .Values.keys.namespace .Release.Namespace) }}
{{- fail "keys.namespace must differ from the release's namespace: the controller can change all its Secrets" }}
{{- end }}
{{- if and .Values.authentication .Values.keys.createNamespace }}
---
# Holds only keys, since RBAC cannot limit the controller to some Secrets of a namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Values.keys.namespace | quote }}
  annotations: {helm.sh/resource-policy: keep}
{{- end }}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.lumeofs}
spec:
  attachRequired: true  # keeps a ReadWriteOnce volume on one node
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- with .Values.storageClass }}
{{- if .create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name | quote }}
  {{- if .isDefault }}
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
  {{- end }}
provisioner: csi.lumeofs
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
{{- with .mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
{{- if or .parameters $.Values.authentication }}
parameters:
  {{- range $name, $value := .parameters }}
  {{ $name }}: {{ include "lumeofs.text" $value | quote }}
  {{- end }}
  {{- if $.Values.authentication }}
  csi.storage.k8s.io/node-stage-secret-name: ${pv.name}
  csi.storage.k8s.io/node-stage-secret-namespace: {{ $.Values.keys.namespace | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

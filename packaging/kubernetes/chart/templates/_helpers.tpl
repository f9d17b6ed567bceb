{{/* SPDX-License-Identifier: Apache-2.0 */}}

{{/* Helm reads a number in a values file as a float, which prints with an exponent when large. */}}
{{- define "lumeofs.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{- define "lumeofs.image" -}}
{{ $tag := include "lumeofs.text" .Values.image.tag -}}
image: {{ list .Values.image.repository $tag | compact | join ":" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* The probes for a socket. They do not depend on the LumeoFS cluster. */}}
{{- define "lumeofs.probes" -}}
startupProbe:
  exec: {command: [lumeofs-csi, probe, {{ .socket }}]}
  timeoutSeconds: 10
  periodSeconds: 2
  failureThreshold: 150
livenessProbe:
  exec: {command: [lumeofs-csi, probe, {{ .socket }}]}
  timeoutSeconds: 10
  periodSeconds: {{ .period }}
  failureThreshold: {{ .failures }}
  {{- with .grace }}
  terminationGracePeriodSeconds: {{ . }}
  {{- end }}
{{- end }}

{{- define "lumeofs.unprivileged" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts: [{name: socket, mountPath: /run/csi}]
{{- end }}

{{- if not .Values.token.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (include "ringleader.secret" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "ringleader.secret" . }}
  labels: {{- include "ringleader.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  token: {{ if $existing }}{{ $existing.data.token }}{{ else }}{{ randAlphaNum 43 | b64enc }}{{ end }}
{{- end }}
{{- /* The Secrets of the servers are made once, too: a process reads them only when it starts. */}}
{{- $secret := include "ringleader.httpSecret" . }}
{{- if and $secret (not .Values.coordinator.http.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "ringleader.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $secret }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- $service := printf "%s-coordinator" (include "ringleader.name" .) }}
  {{- $names := list "localhost" }}
  {{- range list "" (printf ".%s" .Release.Namespace) (printf ".%s.svc" .Release.Namespace) (printf ".%s.svc.cluster.local" .Release.Namespace) }}
  {{- $names = concat $names (list (print $service .) (print "*." $service .)) }}
  {{- end }}
  {{- $authority := genCA (print $service "-ca") 3650 }}
  {{- $certificate := genSignedCert $service (list "127.0.0.1") $names 3650 $authority }}
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
  {{- end }}
{{- end }}
{{- $secret = include "ringleader.metricsSecret" . }}
{{- if and $secret (not .Values.workerMetrics.existingSecret) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $secret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "ringleader.labels" . | nindent 4 }}
data:
  password: {{ if $existing }}{{ $existing.data.password }}{{ else }}{{ randAlphaNum 43 | b64enc }}{{ end }}
{{- end }}

{{- define "ringleader.name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end -}}

{{- define "ringleader.labels" -}}
app.kubernetes.io/name: ringleader
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "ringleader.secret" -}}
{{ .Values.token.existingSecret | default (printf "%s-token" (include "ringleader.name" .)) }}
{{- end -}}

{{/*
The Secrets of the two servers, or nothing for a server that is off. After "helm upgrade --reuse-values", a release lacks the
values that its chart did not have. So templates expect no default of such a value.
*/}}
{{- define "ringleader.httpSecret" -}}
{{- with .Values.coordinator.http }}{{ if .enabled }}{{ .existingSecret | default (printf "%s-http" (include "ringleader.name" $)) }}{{ end }}{{ end -}}
{{- end -}}

{{- define "ringleader.metricsSecret" -}}
{{- with .Values.workerMetrics }}{{ if .enabled }}{{ .existingSecret | default (printf "%s-worker-metrics" (include "ringleader.name" $)) }}{{ end }}{{ end -}}
{{- end -}}

{{/* The addresses of all coordinators, separated by commas. */}}
{{- define "ringleader.peers" -}}
{{- $name := include "ringleader.name" . -}}
{{- $peers := list -}}
{{- range $i := until (int .Values.coordinator.replicas) -}}
{{- $peers = append $peers (printf "%s-coordinator-%d.%s-coordinator.%s.svc:7600" $name $i $name $.Release.Namespace) -}}
{{- end -}}
{{- join "," $peers -}}
{{- end -}}

{{/* The fields that all pods have. The argument is the values of the coordinators or of a pool. */}}
{{- define "ringleader.pod" -}}
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
{{- range $field, $value := pick . "serviceAccountName" "runtimeClassName" "priorityClassName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "ringleader.container" -}}
{{- with .Values.image -}}
image: {{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

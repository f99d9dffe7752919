{{- $name := include "ringleader.name" . }}
{{- $httpSecret := include "ringleader.httpSecret" . }}
{{- range $pool, $workers := .Values.workers }}
{{- with $workers.onDemand }}
{{- $scaled := printf "%s-worker-%s" $name $pool }}
{{- if not $httpSecret }}
{{- fail (printf "workers.%s.onDemand: KEDA reads the demand over HTTP; want coordinator.http.enabled=true" $pool) }}
{{- else if gt (len $workers.devices) 1 }}
{{- fail (printf "workers.%s.devices %v: want one device in a pool with onDemand" $pool $workers.devices) }}
{{- else if gt (len $scaled) 63 }}
{{- fail (printf "workers.%s: KEDA uses %s as a label; want at most 63 characters" $pool $scaled) }}
{{- end }}
{{- /* The query is derived from the worker's own arguments, so the two cannot differ. */}}
{{- $pod := include "ringleader.workerPod" (list $ $pool) | fromYaml }}
{{- $args := join " " (first $pod.spec.containers).args }}
{{- $query := print "device=" (first $workers.devices | splitList ":" | first) }}
{{- range regexFindAll "--label[= ][^ ]+" $args -1 }}
{{- $query = print $query "&label=" (substr 8 -1 . | urlquery) }}
{{- end }}
{{- if not (regexMatch "--(allow|only)-programs(=true)?( |$)" $args) }}{{ $query = print $query "&no_programs=true" }}{{ end }}
{{- with .class }}{{ $query = print $query "&class=" (urlquery .) }}{{ end }}
{{- if ne (toString .sendMax) "false" }}{{ $query = print $query "&max=" (int .max) }}{{ end }}
{{- $authMode := .authMode | default "bearer,tls" }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: {{ $scaled }}
  # KEDA copies these labels to its Jobs, where Kueue looks for its queue.
  labels: {{- toYaml $pod.metadata.labels | nindent 4 }}
spec:
  pollingInterval: 15
  minReplicaCount: 0
  maxReplicaCount: {{ .max }}
  successfulJobsHistoryLimit: 5
  failedJobsHistoryLimit: 5
  rollout: {strategy: gradual} # otherwise each change deletes the running Jobs
  scalingStrategy: {strategy: default} # subtracts all unfinished Jobs, including pending ones
  triggers:
    - type: metrics-api
      metadata:
        url: {{ printf "https://%s-coordinator.%s.svc:7680/v1/demand?%s" $name $.Release.Namespace $query | quote }}
        valueLocation: wanted
        targetValue: "1"
        authMode: {{ $authMode }}
      authenticationRef: {name: {{ $scaled }}}
  jobTargetRef:
    backoffLimit: 0 # only the demand replaces a preempted pod
    template: {{- toYaml $pod | nindent 6 }}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: {{ $scaled }}
  labels: {{- include "ringleader.labels" $ | nindent 4 }}
spec:
  secretTargetRef:
    - {parameter: token, name: {{ .tokenSecret | default (print $name "-viewer") | quote }}, key: token}
    - {parameter: ca, name: {{ $httpSecret }}, key: ca.crt}
    {{- if eq $authMode "bearer,tls" }}
    # From 2.18 on, KEDA uses a CA only together with a client certificate. The coordinators never ask for one.
    - {parameter: cert, name: {{ $httpSecret }}, key: tls.crt}
    - {parameter: key, name: {{ $httpSecret }}, key: tls.key}
    {{- end }}
{{- end }}
{{- end }}

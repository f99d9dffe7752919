{{- $name := include "ringleader.name" . }}
{{- range $pool, $workers := .Values.workers }}
{{- if not $workers.onDemand }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-worker-{{ $pool }}
  labels: {{- include "ringleader.labels" $ | nindent 4 }}
spec:
  replicas: {{ $workers.replicas }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1, maxSurge: 0}}
  selector:
    matchLabels: {{- include "ringleader.labels" $ | nindent 6 }}
      app.kubernetes.io/component: worker
      ringleader/pool: {{ $pool }}
  template: {{- include "ringleader.workerPod" (list $ $pool) | indent 4 }}
{{- end }}
{{- end }}

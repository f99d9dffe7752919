{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringleader.name" . }}-workers
  labels: {{- include "ringleader.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "ringleader.labels" . | nindent 6 }}
      app.kubernetes.io/component: worker
  policyTypes: [Ingress{{ if $policy.workerEgress }}, Egress{{ end }}]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "ringleader.labels" . | nindent 14 }}
              app.kubernetes.io/component: worker
      ports: [{port: 7700, endPort: 7715}]
    {{- if and $policy.monitoring (include "ringleader.metricsSecret" .) }}
    - from: {{- toYaml $policy.monitoring | nindent 8 }}
      ports: [{port: 7675, endPort: 7690}]
    {{- end }}
  {{- with $policy.workerEgress }}
  egress:
    - to:
        - podSelector:
            matchLabels: {{- include "ringleader.labels" $ | nindent 14 }}
    # Name servers may be pods or run on the node, so no selector finds them all.
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with $policy.clients }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringleader.name" $ }}-coordinators
  labels: {{- include "ringleader.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "ringleader.labels" $ | nindent 6 }}
      app.kubernetes.io/component: coordinator
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "ringleader.labels" $ | nindent 14 }}
      ports: [{port: 7600}]
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 7600}, {port: 7680}]
    {{- with $policy.monitoring }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 7680}]
    {{- end }}
{{- end }}
{{- end }}

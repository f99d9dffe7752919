{{- $name := include "ringleader.name" . }}
{{- $httpSecret := include "ringleader.httpSecret" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-coordinator
  labels: {{- include "ringleader.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # coordinators must find each other before one of them leads
  selector: {{- include "ringleader.labels" . | nindent 4 }}
    app.kubernetes.io/component: coordinator
  ports:
    - {name: ringleader, port: 7600}
    {{- if $httpSecret }}
    - {name: http, port: 7680, appProtocol: https}
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-coordinator
  labels: {{- include "ringleader.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-coordinator
  replicas: {{ .Values.coordinator.replicas }}
  podManagementPolicy: Parallel # the first start needs all coordinators
  selector:
    matchLabels: {{- include "ringleader.labels" . | nindent 6 }}
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels: {{- include "ringleader.labels" . | nindent 8 }}
        app.kubernetes.io/component: coordinator
    spec:
      {{- include "ringleader.pod" .Values.coordinator | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "ringleader.labels" . | nindent 20 }}
                    app.kubernetes.io/component: coordinator
      containers:
        - name: coordinator
          {{- include "ringleader.container" . | nindent 10 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- range .Values.coordinator.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.coordinator.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          args:
            - coordinator
            - --data-dir=/data/log
            - --bind=:7600
            - --advertise=$(POD).{{ $name }}-coordinator.{{ .Release.Namespace }}.svc:7600
            - --peers={{ include "ringleader.peers" . }}
            - --token-file=/token/token
            {{- with .Values.coordinator.stores }}
            - {{ printf "--stores=%s" . | quote }}
            {{- end }}
            {{- if eq (toString .Values.coordinator.ringTransport) "grpc" }}
            - --ring-transport=grpc
            {{- end }}
            {{- if $httpSecret }}
            - --http=:7680
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- end }}
            {{- range .Values.coordinator.extraArgs }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: ringleader, containerPort: 7600}
            {{- if $httpSecret }}
            - {name: http, containerPort: 7680}
            {{- end }}
          # The probes ask whether the process answers, not whether a leader exists: a restart cannot bring a majority back.
          startupProbe: {tcpSocket: {port: ringleader}, periodSeconds: 1, failureThreshold: 60}
          livenessProbe: {tcpSocket: {port: ringleader}, periodSeconds: 10, failureThreshold: 6}
          # A new pod has a new address, and name servers give the old one for up to 30 s. Until
          # then, an upgrade or a drain must not stop the next coordinator.
          readinessProbe: {tcpSocket: {port: ringleader}, initialDelaySeconds: 45, periodSeconds: 5}
          resources: {{- toYaml .Values.coordinator.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: token, mountPath: /token, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if $httpSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- range .Values.coordinator.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: token, secret: {secretName: {{ include "ringleader.secret" . }}, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
        {{- if $httpSecret }}
        - {name: tls, secret: {secretName: {{ $httpSecret }}, defaultMode: 0440}}
        {{- end }}
        {{- range .Values.coordinator.volumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.coordinator.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.coordinator.storage.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-coordinator
  labels: {{- include "ringleader.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ max 1 (div (sub (int .Values.coordinator.replicas) 1) 2) }}
  selector:
    matchLabels: {{- include "ringleader.labels" . | nindent 6 }}
      app.kubernetes.io/component: coordinator

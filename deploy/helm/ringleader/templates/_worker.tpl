{{/* The pod template of a pool. The argument is a list of the chart's root and the pool's name. */}}
{{- define "ringleader.workerPod" }}
{{- $root := first . }}
{{- $pool := last . }}
{{- $workers := get $root.Values.workers $pool }}
{{- $workerSecret := $root.Values.token.existingWorkerSecret }}
{{- $metricsSecret := include "ringleader.metricsSecret" $root }}
{{- /* A container with GPUs of its own sees them as numbers from 0. */}}
{{- $ownGPU := false }}
{{- range $resource, $_ := dig "limits" dict ($workers.resources | default dict) }}
{{- if hasPrefix "nvidia.com/" $resource }}{{ $ownGPU = true }}{{ end }}
{{- end }}
{{- /* Programs need both. A container has only 64 MB in /dev/shm, and cannot write /var/tmp. */}}
{{- $scratch := dict "/dev/shm" "programs-shm" "/var/tmp" "programs-var-tmp" }}
{{- range $workers.volumeMounts }}{{ $_ := unset $scratch (clean .mountPath) }}{{ end }}
metadata:
  labels: {{- include "ringleader.labels" $root | nindent 4 }}
    app.kubernetes.io/component: worker
    ringleader/pool: {{ $pool }}
    {{- with $workers.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with $workers.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if $workers.onDemand }}
  restartPolicy: Never
  {{- end }}
  {{- include "ringleader.pod" $workers | nindent 2 }}
  terminationGracePeriodSeconds: 300 # SIGTERM lets the worker finish its step
  shareProcessNamespace: true # needed for shared memory between the workers of a pod
  {{- if not $workerSecret }}
  # Only this container has the cluster's key. It ends before a worker starts.
  initContainers:
    - name: worker-key
      {{- include "ringleader.container" $root | nindent 6 }}
      command:
        - sh
        - -ec
        - | # A key that is being changed has two lines, and each line has its worker key.
          umask 077
          grep -v '^[[:space:]]*\(#\|$\)' /cluster/token | while read -r key; do
            echo "$key" | ringleader token issue --role worker --token-file /dev/stdin
          done >/token/token
      {{- /* The pod keeps its class of service, and takes no further GPU: the largest request counts. */}}
      resources: {{- toYaml ($workers.resources | default dict) | nindent 8 }}
      volumeMounts:
        - {name: token, mountPath: /cluster, readOnly: true}
        - {name: worker-key, mountPath: /token}
  {{- end }}
  containers:
    {{- range $i, $device := $workers.devices }}
    - name: worker-{{ $i }}
      {{- include "ringleader.container" $root | nindent 6 }}
      env:
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        {{- range $workers.env }}
        - {{ toJson . }}
        {{- end }}
      {{- with concat ($root.Values.workerEnvFrom | default list) ($workers.envFrom | default list) }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      args:
        - worker
        - --device={{ if and $ownGPU (hasPrefix "cuda:" $device) }}cuda:0{{ else }}{{ $device }}{{ end }}
        - --dir=/data/worker-{{ $i }}
        - --cache=/data/cache
        - --bind=:{{ add 7700 $i }}
        - --advertise=[$(POD_IP)]:{{ add 7700 $i }}
        - --coordinators={{ include "ringleader.peers" $root }}
        - --token-file=/token/token
        {{- with $workers.onDemand }}
        - --exit-when-idle={{ .idle | default "5m" }}
        {{- if not (regexMatch "--label[= ]pool=" (join " " $workers.extraArgs)) }}
        - --label=pool={{ $pool }}
        {{- end }}
        {{- if not (regexMatch "--label[= ]pool-id=" (join " " $workers.extraArgs)) }}
        - --label=pool-id={{ list $root.Release.Namespace $root.Release.Name $pool | join "/" | sha256sum | trunc 10 }}
        {{- end }}
        {{- end }}
        {{- if $workers.allowPrograms }}
        - --allow-programs
        {{- end }}
        {{- if $metricsSecret }}
        - --metrics=:{{ sub 7690 $i }}
        - --metrics-password-file=/metrics/password
        {{- end }}
        {{- range $workers.extraArgs }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {name: ring-{{ $i }}, containerPort: {{ add 7700 $i }}}
        {{- if $metricsSecret }}
        - {name: metrics-{{ $i }}, containerPort: {{ sub 7690 $i }}} # downwards, away from the ring's ports
        {{- end }}
      resources: {{- toYaml ($workers.resources | default dict) | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: worker-key, mountPath: /token, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- range $path, $volume := $scratch }}
        - {name: {{ $volume }}, mountPath: {{ $path }}}
        {{- end }}
        {{- if $metricsSecret }}
        - {name: metrics, mountPath: /metrics, readOnly: true}
        {{- end }}
        {{- range $workers.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
    {{- end }}
  volumes:
    - {name: data, emptyDir: {}}
    - {name: tmp, emptyDir: {}}
    {{- range $path, $volume := $scratch }}
    - {name: {{ $volume }}, emptyDir: { {{- if eq $path "/dev/shm" }}medium: Memory{{ end -}} }}
    {{- end }}
    {{- if $workerSecret }}
    - {name: worker-key, secret: {secretName: {{ $workerSecret }}, defaultMode: 0440}}
    {{- else }}
    - {name: worker-key, emptyDir: {medium: Memory}}
    - {name: token, secret: {secretName: {{ include "ringleader.secret" $root }}, defaultMode: 0440}}
    {{- end }}
    {{- if $metricsSecret }}
    - {name: metrics, secret: {secretName: {{ $metricsSecret }}, defaultMode: 0440}}
    {{- end }}
    {{- range $workers.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

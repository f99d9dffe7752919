image:
  repository: ringleader
  tag: ""                 # default: the chart's appVersion
  digest: ""              # sha256:...; preferred: the image decides the last bits of a result
  pullPolicy: IfNotPresent

token:
  existingSecret: ""        # a Secret with the cluster's key under "token". Default: the chart makes one and keeps it
  existingWorkerSecret: ""  # a Secret with the worker key under "token". Default: each pod derives the key when it starts

coordinator:
  replicas: 3             # 1, 3 or 5; do not change the number after the installation
  stores: ""              # --stores, such as s3://bucket/jobs. Projects, and users who have only a token, need it
  ringTransport: auto     # --ring-transport: auto, or grpc for all gradients in gRPC streams
  http:
    enabled: true         # API, pages and metrics on the port "http" (7680), with TLS, for callers with a token
    existingSecret: ""    # a Secret with tls.crt and tls.key. Default: the chart makes RELEASE-http, with ca.crt too
  storage:
    size: 1Gi             # cannot be changed after the installation
    className: ""
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi} # uploads of projects are checked in memory
  # Each pool of workers has the following settings too.
  extraArgs: []           # further flags, such as --log-format=json
  env: []
  envFrom: []             # - secretRef: {name: s3-credentials}
  volumes: []
  volumeMounts: []
  serviceAccountName: ""  # for a cloud's roles of pods
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

# A CronJob that backs up the coordinators. It also takes env, priorityClassName, nodeSelector and tolerations.
backup:
  url: ""                 # such as s3://backups/ringleader, which workers must not be able to read. Empty: no backups
  schedule: "0 2 * * *"
  envFrom: []             # - secretRef: {name: backup-credentials}
  serviceAccountName: ""

# One entry for each kind of node. Devices of one pod sum gradients in shared memory.
workers:
  cpu:
    replicas: 2
    devices: [cpu]
    allowPrograms: false  # --allow-programs: run the Python code of those who submit jobs
    resources:
      requests: {cpu: "2", memory: 4Gi}
#  gpu:
#    replicas: 4
#    devices: ["cuda:0", "cuda:1"]                 # one container for each
#    resources: {limits: {nvidia.com/gpu: 1}}      # of each container, which sees its GPU as cuda:0
#    runtimeClassName: nvidia                      # if that is not the default runtime of the nodes
#    allowPrograms: true
#    extraArgs: [--label=gpu=h100, --allow-store=s3://bucket]
#    env: [{name: UV_DEFAULT_INDEX, value: "https://packages.example.com/simple"}]
#    podLabels: {kueue.x-k8s.io/queue-name: research}
#    podAnnotations: {example.com/cost-center: ml}
#  spot:
#    devices: ["cuda:0"]
#    resources: {limits: {nvidia.com/gpu: 1}}
#    priorityClassName: borrowed
#    onDemand:                                     # a KEDA ScaledJob instead of fixed replicas
#      max: 16
#      idle: 5m                                    # --exit-when-idle
#      class: ""                                   # the pool's numerics class, if the cluster has several
#      authMode: bearer,tls                        # for KEDA 2.18 and later; up to 2.17: bearer
#      sendMax: true                               # the pool states its maximum when it asks for the demand
#      tokenSecret: ""                             # a Secret with a viewer's token under "token". Default: RELEASE-viewer

# Environment of all workers, for credentials of an S3 store.
workerEnvFrom: []         # - secretRef: {name: s3-credentials}

workerMetrics:
  enabled: true           # on the ports "metrics-0" (7690), "metrics-1" (7689) and so on: one for each device of a pod
  existingSecret: ""      # a Secret with "password", of 16 characters or more. Default: the chart makes RELEASE-worker-metrics

# Peers and rules are those of a NetworkPolicy.
networkPolicy:
  enabled: true           # only workers reach the ring ports of workers
  monitoring:             # peers that reach the metrics of workers; they need the password, too
    - namespaceSelector: {}
  clients: []             # if not empty: only these peers, those of "monitoring" and the release reach the coordinators
  workerEgress: []        # if not empty: workers reach only name servers, the release, and what these rules allow
#    - to: [{ipBlock: {cidr: 192.0.2.10/32}}]      # the store
#      ports: [{port: 443}]
#    - to: [{ipBlock: {cidr: 192.0.2.20/32}}]      # a package index, for jobs with what.program.environment
#      ports: [{port: 443}]

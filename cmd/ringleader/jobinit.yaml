# A Ringleader job that trains a program (docs/guides/trainer/programs.md).
# Relative paths start at the folder of this file. Lines with a # in front show
# further fields, and docs/reference/job-file.md describes all.
name: {{scalar .Name}}

# These settings determine the weights. Another value here makes another job.
what:
  program:
    file: {{scalar .File}}
{{- if eq .Device "cuda"}}
    host: portable         # different CPUs prepare the same data and first weights
{{- end}}
{{- if .Project}}
    # All *.py files below this folder are uploaded with the job.
    project: {{scalar .Project}}
    # include: [configs]   # further files and folders to upload
{{- else}}
    # project: .           # all *.py files below this folder are uploaded with the job
    # directory: .         # where relative paths start, on a disk that the workers share
{{- end}}
{{- if .Environment}}
    # Workers install these packages with uv.
    environment: {{scalar .Environment}}
{{- else}}
    # environment: uv.lock # workers install these packages with uv
{{- end}}
{{- if .ConfigKeys}}
    # config:              # the program reads these keys; give them values
{{- range .ConfigKeys}}
    #   {{scalar .}}:
{{- end}}
{{- else}}
    # config: {width: 64}  # the argument config of the program's functions
{{- end}}
{{- if index .Functions "read"}}
    stream: true           # dataset returns parts, and read yields the examples
{{- end}}
{{- if .MayHaveTables}}
    sparse: true           # gradients of layers with sparse=True stay sparse
{{- end}}
  seed: 1
  steps: 1000              # optimizer updates; or epochs: passes over the data
  shards: {{printf "%-16d" .Shards}} # micro-batches of a step, and the most workers
  examples_per_shard: {{printf "%-4d" .ExamplesPerShard}} # a step has shards x examples_per_shard examples
  # reduction: exact32     # exact24 sends a quarter less between machines, and rounds more
  optimizer:
{{- if and (index .Functions "trainer") (not (index .Functions "dataset"))}}
    name: program          # the trainer's; job init --from-trainer writes its steps and batches
{{- else if index .Functions "optimizer"}}
    name: program          # the program's function optimizer
{{- else}}
    name: adamw            # or adam, sgd, lion
    lr: 0.001
{{- if index .Functions "read"}}
    schedule: constant     # cosine and linear fall to 0 at steps
{{- else}}
    # schedule: cosine     # or linear, constant
{{- end}}
    # warmup: 0.05         # fraction of the steps
    # clip: 1              # global norm of the gradient; 0 = none
{{- end}}

# Where the job runs, and with which resources. The weights stay the same, unless
# device or python selects other hardware or other versions of the libraries.
how:
  checkpoint:
    interval: 5m           # time between checkpoints
    every: 0               # or steps between them
    keep: 3                # number of the newest checkpoints that are kept
{{- if index .Functions "evaluate"}}
  evaluate:
    every: 100             # steps between calls of the program's evaluate
{{- end}}
{{- if not .Environment}}
  # python: python3        # interpreter with the program's packages
{{- end}}
{{- if eq .Device "cuda"}}
  device: cuda
{{- else}}
  # device: cpu            # or cuda
{{- end}}
{{- if and (index .Functions "model") (not (or (index .Functions "optimizer") (index .Functions "trainer") (index .Functions "init")))}}
{{- if eq .Device "cuda"}}
  update: device           # host is slower, with the same weights, but needs less GPU memory
{{- else}}
  # update: device         # on GPUs: faster, with the same weights, but needs more GPU memory
{{- end}}
{{- end}}
  # workers: {min: 1, max: {{.Shards}}}
  # queue: ads             # a queue of the cluster

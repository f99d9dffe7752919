# A Ringleader job that trains a ranker (docs/guides/recommender/ranking.md).
# Relative paths start at the folder of this file. Lines with a # in front show
# further fields, and docs/reference/job-file.md describes all.
name: ranker

# These settings determine the weights. Another value here makes another job.
what:
  data: {{scalar .Data}}
  task: rank
  seed: 1
  epochs: 2                # passes over the requests; more tend to overfit
  shards: {{printf "%-16d" .Shards}} # micro-batches of a step, and the most workers
  users_per_shard: {{printf "%-7d" .RequestsPerShard}} # requests of each shard; a step has about {{.StepImpressions}} impressions
  ranker:
    user: {{printf "%-16s" (scalar .User)}} # one of the data set's user vectors, or none
    past: 100              # the user's last actions before a request
    match: true            # count the past actions that resemble the candidate
    tower: {{printf "%-15s" .Tower}} # network over the past actions: none, mean, transformer or transact
    mask_hours: 0          # training hides up to this many hours of actions before a request
    follow_rates: true     # the probabilities follow the site's rates of the last day
    # width: 32            # of the tower
    # heads: 2             # of its attention; a divisor of the width
    # layers: 2            # of its transformer
    # cross: 2             # cross layers
    # hidden: 128          # width of the first layer behind them
    # dropout: 0.1
  optimizer:
    lr: 0.002
  reduction: exact32       # copies and sends half the bytes of exact64

# Where the job runs, and with which resources. Here, only the device affects the weights.
how:
{{- if eq .Device "cuda"}}
  device: cuda
{{- else}}
  # device: cpu            # or cuda
{{- end}}
  checkpoint:
    interval: 5m           # time between checkpoints
    every: 0               # or steps between them
    keep: 3                # number of the newest checkpoints that are kept
{{- if .EvaluateEvery}}
  evaluate:
    every: {{printf "%-15d" .EvaluateEvery}} # steps between measurements of each label's AUC
{{- end}}
  # store: s3://bucket/{id} # needed by clusters whose coordinators have no --stores
  # workers: {min: 1, max: {{.Shards}}}
  # queue: ads             # a queue of the cluster

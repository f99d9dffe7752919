# A Ringleader job that trains the published PinnerFormer on GPUs (docs/guides/cluster/cuda.md).
# Relative paths start at the folder of this file. `ringleader job init` shows
# further fields, and docs/reference/job-file.md describes all.
name: retail

# These settings determine the weights. Another value here makes another job.
what:
  data: data/retail        # a folder that `ringleader data import` has written
  seed: 1
  steps: 1000              # optimizer updates; or epochs: passes over the data
  shards: 8                # micro-batches of a step, and the most GPUs
  # users_per_shard: 128   # lower it if a GPU runs out of memory
  model:
    preset: pinnerformer   # 6 layers of width 768, and a window of 256 actions
  loss:                    # delete this and negatives for the paper's settings
    pause_hours: 1         # training windows end between visits, as when users are embedded
    newest_weight: auto    # the position that is served has half of a user's weight
  negatives:
    min_unmasked: 0.5      # a user's own items are negatives if they make up most of the draws
  precision: bfloat16      # matrix multiplications use tensor cores; parameters and sums stay float32
  reduction: exact32       # copies and sends half the bytes of exact64; exact24 sends a quarter less again

# Where the job runs, and with which resources. Here, only the device affects the weights.
how:
  device: cuda
  checkpoint:
    interval: 5m           # time between checkpoints
    every: 0               # or steps between them
    keep: 3                # number of the newest checkpoints that are kept
  # store: s3://bucket/{id} # needed by clusters whose coordinators have no --stores
  # workers: {min: 1, max: 8}
  # queue: ads             # a queue of the cluster

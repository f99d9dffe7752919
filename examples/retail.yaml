# PinnerFormer on a year of groceries, small enough for two CPU cores. The demo trains this job with fewer steps.
# "ringleader job init" prints a job file that explains every field. Results are in examples/data/README.md.
name: retail

what: # determines the bits of the result
  data: ../demo-run/data # "make demo" imports the shipped data set to this folder
  seed: 1
  shards: 6
  users_per_shard: 14
  steps: 160
  reduction: exact32
  model: {preset: small, window: 32, item_hidden: 256}
  negatives: {in_batch: 256, random: 256}
  loss:
    horizon_days: 28
    newest_weight: equal # the newest position, which is served, weighs as much as all others together
  optimizer: {lr: 0.002}

how: # changes no bit of the result
  checkpoint: {every: 40, keep: 3}
  workers: {min: 1, max: 4}

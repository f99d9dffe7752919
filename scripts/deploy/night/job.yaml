what:
  program: {file: train.py, config: {noise: 0}}
  shards: 1
  examples_per_shard: 4
  steps: 10
how:
  evaluate: {every: 5}
  checkpoint: {every: 5, keep_best: 1, best: {min: val_loss}}
  deadlines: {hang: 60s}

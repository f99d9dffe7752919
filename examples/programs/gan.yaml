name: gan
what:
  program: {file: gan.py, config: {width: 64, lr: 0.001}}
  optimizer: {name: program}
  shards: 2
  examples_per_shard: 64
  steps: 600
how:
  evaluate: {every: 200}
  checkpoint: {every: 200, keep_best: 1, best: {min: distance}}

name: resnet
what:
  program: {file: resnet.py, config: {width: 16}}
  shards: 3
  examples_per_shard: 32 # the batch that a BatchNorm sees
  epochs: 10
  optimizer: {lr: 0.01}
how:
  evaluate: {every: 80}

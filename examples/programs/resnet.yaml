name: resnet
what:
  program: {file: resnet.py, config: {width: 16}}
  shards: 3
  examples_per_shard: 32 # the batch that a BatchNorm sees
  epochs: 10
  optimizer: {name: sgd, lr: 0.1, momentum: 0.9, nesterov: true, weight_decay: 0.0005}
how:
  evaluate: {every: 80}

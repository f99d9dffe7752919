name: timm
what:
  program:
    file: timm_digits.py
    config: {model: test_resnet, optimizer: adamw, lr: 0.005}
    drop_last: true
  optimizer: {name: program}
  shards: 4
  examples_per_shard: 16
  epochs: 5
how:
  deadlines: {assemble: 2m} # timm takes some time to import

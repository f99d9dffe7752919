name: lightning_digits
what:
  program: {file: lightning_digits.py, config: {width: 64}}
  shards: 4
  examples_per_shard: 16
  epochs: 15
  optimizer: {name: program}

name: flax
what:
  program: {file: flax_digits.py, config: {lr: 0.01}, drop_last: true}
  optimizer: {name: program}
  shards: 4
  examples_per_shard: 16
  epochs: 5
how:
  deadlines: {assemble: 2m} # each process compiles the network

name: transformers_digits
what:
  program: {file: transformers_digits.py}
  shards: 4
  examples_per_shard: 8
  steps: 300
  optimizer: {name: program}
how:
  deadlines: {assemble: 1m}    # transformers takes long to import

name: clicks
what:
  program:
    file: clicks.py
    config: {folder: clicks, rows: 1000000, width: 16}
    stream: true
    sparse: true
  optimizer: {name: program}
  shards: 8
  examples_per_shard: 512
  steps: 112 # one pass over the made-up log

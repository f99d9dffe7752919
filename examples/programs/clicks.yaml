name: clicks
what:
  program:
    file: clicks.py
    config: {folder: clicks, rows: 1000000, width: 16}
    stream: true
    columns: true
    sparse: true
  optimizer: {name: program}
  shards: 8
  examples_per_shard: 512
  epochs: 1 # 112 steps with the made-up log

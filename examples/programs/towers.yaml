# Two towers on the demo's data. "ringleader demo" imports them; docs/guides/trainer/large-data.md has the result.
name: towers
what:
  data: ../../demo-run/data
  program:
    file: towers.py
    config: {window: 64, width: 64}
    sparse: true
    shuffle: all
  optimizer: {name: program}
  shards: 4
  examples_per_shard: 256
  epochs: 1

# SASRec on the demo's data. "ringleader demo" imports them; examples/data/README.md has the result.
name: sasrec
what:
  data: ../../demo-run/data
  program:
    file: sasrec.py
    config: {window: 32, width: 64, layers: 2, heads: 2, dropout: 0.1}
  shards: 4
  examples_per_shard: 16
  epochs: 4
  optimizer: {lr: 0.005}

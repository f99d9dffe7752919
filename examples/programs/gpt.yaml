name: gpt
what:
  program:
    file: gpt.py
    config: {characters: 200000, window: 64, width: 64, layers: 2, heads: 4, dropout: 0, lr: 0.003, muon_lr: 0.02}
  optimizer: {name: program}
  shards: 4
  examples_per_shard: 8
  steps: 100

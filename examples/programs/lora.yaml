name: lora
what:
  program:
    file: lora.py
    config: {model: distilbert/distilgpt2, characters: 100000, window: 64, rank: 8, lr: 0.001}
  shards: 4
  examples_per_shard: 1
  steps: 50
  optimizer: {name: program}
how:
  deadlines: {assemble: 5m, hang: 10s} # a worker needs some time to open the model

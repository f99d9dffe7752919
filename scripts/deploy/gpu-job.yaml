# A PinnerFormer that the emulated GPU trains in seconds. what.data is set by each test.
name: gpu
what:
  steps: 8
  shards: 4
  users_per_shard: 2
  precision: bfloat16
  reduction: exact32
  model: {preset: tiny, window: 16}
  negatives: {in_batch: 32, random: 32}
how:
  device: cuda
  deadlines: {hang: 1m}

# The heads and embeddings are as wide as in the published model, so they reach the tuned kernels.
# A window and the negatives take more than one of their tiles.
name: check
what:
  data: data
  steps: 12
  users_per_shard: 2
  model: {preset: pinnerformer, layers: 2, width: 192, heads: 2, window: 144, item_hidden: 128}
  negatives: {in_batch: 100, random: 2100}
  optimizer: {lr: 0.001}
  reduction: exact32

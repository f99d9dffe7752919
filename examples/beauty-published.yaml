# Amazon Beauty in the protocol of published tables. Results and commands are in docs/internals/quality.md;
# scripts/bench/published.py repeats them.
name: beauty-published

what:
  data: amazon2014-beauty
  seed: 1
  shards: 1
  users_per_shard: 512
  steps: 450
  model: {preset: next_item, width: 64, dim: 64, heads: 2, ffn: 128, item_hidden: 128, window: 50, layers: 1, item_ids: true, dropout: 0.3,
    drop_features: {action: true, absolute_time: true, relative_time: true}}
  loss: {horizon_days: 3650, full_windows: true, weights: tokens} # the next item may come years later
  negatives: {in_batch: 0, random: 2048}
  optimizer:
    lr: 0.0015
    groups: [{params: embeddings.item.weight, lr: 0.1}]

how: # changes no bit of the result
  checkpoint: {every: 0}

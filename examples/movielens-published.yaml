# MovieLens-1M in the protocol of published tables. Results and commands are in docs/internals/quality.md;
# scripts/bench/published.py repeats them.
name: movielens-published

what:
  data: movielens-1m
  seed: 1
  shards: 1
  users_per_shard: 32
  steps: 3600
  model: {preset: next_item, width: 64, dim: 64, heads: 2, ffn: 128, item_hidden: 128, window: 50, item_ids: true, dropout: 0.1,
    drop_features: {action: true, absolute_time: true, relative_time: true}}
  loss: {horizon_days: 3650, full_windows: true, weights: tokens} # the next item may come years later
  negatives: {in_batch: 128, random: 256}
  optimizer:
    lr: 0.005
    groups: [{params: embeddings.item.weight, lr: 0.04}]

how: # changes no bit of the result
  checkpoint: {every: 0}

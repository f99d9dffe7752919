# Amazon Beauty in the protocol of published tables. Results and commands are in docs/internals/quality.md;
# scripts/bench/published.py repeats them.
name: beauty-published

what:
  data: amazon2014-beauty
  seed: 1
  shards: 2
  users_per_shard: 256
  steps: 250
  reduction: exact32
  model: {preset: next_item, width: 64, dim: 64, heads: 2, ffn: 128, item_hidden: 128, window: 50, layers: 1, item_ids: true, dropout: 0.2,
    drop_features: {action: true, absolute_time: true, relative_time: true}}
  loss: {objective: dense_all_action_exact, horizon_days: 45, full_windows: true, weights: tokens}
  negatives: {in_batch: 0, random: 8192}
  optimizer:
    lr: 0.0015
    groups: [{params: embeddings.item.weight, lr: 0.1}]

how: # changes no bit of the result
  checkpoint: {every: 0}

# MovieLens-1M in the protocol of published tables. Results and commands are in docs/internals/quality.md;
# scripts/bench/published.py repeats them.
name: movielens-published

what:
  data: movielens-1m
  seed: 1
  shards: 4
  users_per_shard: 8
  steps: 6500
  reduction: exact32
  model: {preset: next_item, width: 128, dim: 128, heads: 4, ffn: 256, item_hidden: 256, window: 128, item_ids: true, dropout: 0.2,
    drop_features: {action: true, absolute_time: true, relative_time: true}}
  loss:
    objective: dense_all_action_exact
    horizon_days: 0.0003 # 26 s, since people rate several films a minute, and only the next one counts
    full_windows: true
    weights: tokens
  negatives: {in_batch: 128, random: 512}
  optimizer:
    lr: 0.003
    groups: [{params: embeddings.item.weight, lr: 0.04}]

how: # changes no bit of the result
  checkpoint: {every: 500}

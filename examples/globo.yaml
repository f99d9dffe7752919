# News: clicks on Globo.com (Moreira et al. 2018), for academic use only. Results are in docs/internals/quality.md.
#
# To get the data: clicks/clicks_hour_000.csv to clicks_hour_121.csv of the GitHub repository artdeoich/content-recommendation at
# commit ba495cd7. Then:
#
#   bin/ringleader data import clicks/*.csv --out examples/globo-data --name globo \
#       --user user_id --item click_article_id --time click_timestamp --where 'click_timestamp < 1507262400000' \
#       --cut '2017-10-05 15:00' --eval-days 0.5 --holdout 0.25 --min-item-users 5
#   bin/ringleader local examples/globo.yaml --dir globo-run
#   bin/ringleader evaluate globo-run --data examples/globo-data
name: globo
what:
  data: globo-data
  seed: 1
  steps: 3000
  shards: 1
  users_per_shard: 64
  model:
    preset: small
    layers: 1
    width: 64
    heads: 2
    ffn: 128
    dim: 64
    window: 32
    item_hidden: 128
    item_ids: true
    drop_features: {action: true}
  loss: {horizon_days: 1, pause_hours: 1, newest_weight: equal}
  optimizer:
    lr: 0.005
    groups: [{params: embeddings.item.weight, lr: 0.03}]
  reduction: exact32
how:
  checkpoint: {every: 1000}

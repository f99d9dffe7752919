# A ranker of the products on a shop's weekly circular. Results are in docs/internals/ranker.md, and
# data/complete-journey/README.md describes the impressions.
#
#   E=examples/data/complete-journey
#   bin/ringleader data import $E/purchases.parquet --out examples/ranking-data --name complete-journey \
#       --user household_id --item product_id --time unix_s --action kind --duration quantity --positive 'full price,discounted' \
#       --items $E/products.parquet --item-id product_id --interest product_category \
#       --item-text department,product_category,product_type,product_type,brand \
#       --cut 2017-09-01 --holdout 0 --min-item-users 10 \
#       --requests $E/circular.parquet --labels buy --rank-cut 2017-11-15 --rank-until 2018-01-01 \
#       --numbers price,discount,hour --categories page,display,store,weekday,income,brand
#   bin/ringleader local examples/ranking.yaml --dir ranking-run --workers 2
#   bin/ringleader evaluate ranking-run --data examples/ranking-data
name: ranking

what:
  data: ranking-data
  task: rank
  seed: 1
  shards: 4
  users_per_shard: 6 # ranking requests of each shard in a step, with 20 products each
  epochs: 2
  reduction: exact32
  ranker:
    user: pinnersage # what the ranker knows of the user's past; `data add-vectors` adds the embeddings of a trained model; or none
    past: 100 # last actions before the request
    match: true # counts of past actions that resemble the candidate
    tower: mean # network over the past actions; or transformer, transact, none
    mask_hours: 0 # if actions reach your server late, 24 hides those of up to a day before each request in training
    # width: 32, heads: 2, layers: 2 of the tower; cross: 2 cross layers; hidden: 128 behind them; dropout: 0.1

how: # changes no bit of the result
  checkpoint: {every: 200, keep: 3}
  evaluate: {every: 200} # reports the AUC of each label during the training
  workers: {min: 1, max: 4}

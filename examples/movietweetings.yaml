# Film ratings: MovieTweetings (MIT, Simon Dooms), 20,872 users, 9,404 films, 136,771 ratings of 2013. Results are in examples/data/README.md.
#
# To get the data: latest/ratings.dat of the GitHub repository RodolfoViana/MovieTweetings at commit
# 8917fd3bf8b8e3c7ca3ae11cd1d1a8b946630e84, and movies.dat at commit 004a80f1b271e900eea5a5e4b8b7ac6111db8095. Then:
#
#   bin/ringleader data import ratings.dat --csv "delim='::', header=false" --out examples/movietweetings-data --name movietweetings \
#       --user column0 --item column1 --time column3 --positive loved,liked \
#       --action "CASE WHEN column2 >= 9 THEN 'loved' WHEN column2 >= 7 THEN 'liked' ELSE 'rated' END" \
#       --items movies.dat --item-id column0 --item-text column2 --item-text column1 --interest column2 \
#       --cut 2013-10-12 --eval-days 14 --holdout 0.25
#   bin/ringleader local examples/movietweetings.yaml --dir movietweetings-run --workers 2
#   bin/ringleader evaluate movietweetings-run --data examples/movietweetings-data
name: movietweetings

what:
  data: movietweetings-data
  seed: 1
  shards: 4
  users_per_shard: 16
  steps: 250
  reduction: exact32
  model:
    preset: small
    window: 40
  negatives:
    in_batch: 256
    random: 256
  loss:
    horizon_days: 28
  optimizer:
    lr: 0.002

how: # changes no bit of the result
  checkpoint: {every: 100, keep: 3}
  workers: {min: 1, max: 4}

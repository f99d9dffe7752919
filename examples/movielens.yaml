# The next film of each user: a row for the tables that papers give for MovieLens. Results are in docs/internals/quality.md.
#
# All files of MovieLens work. Get ml-1m, ml-100k or ml-20m from https://grouplens.org/datasets/movielens/, then import one of them:
#
#   bin/ringleader data import ml-1m/ratings.dat --csv "delim='::', header=false, encoding='windows-1252'" \
#       --user column0 --item column1 --time column3 \
#       --items ml-1m/movies.dat --item-id column0 --item-text column1,column2 --interest column2 \
#       --out examples/movielens-data --name movielens --holdout 0.1 --eval-days 0.01
#   bin/ringleader data import ml-100k/u.data --csv "delim='\t', header=false" --user column0 --item column1 --time column3 \
#       --out examples/movielens-data --name movielens --holdout 0.1 --eval-days 0.01
#   bin/ringleader data import ml-20m/ratings.csv --user userId --item movieId --time timestamp \
#       --items ml-20m/movies.csv --item-id movieId --item-text title,genres --interest genres \
#       --out examples/movielens-data --name movielens --holdout 0.1 --eval-days 0.01
#
# Then train, and predict the last film of the users that were held out:
#
#   bin/ringleader local examples/movielens.yaml --dir movielens-run --workers 2
#   bin/ringleader evaluate movielens-run --data examples/movielens-data --protocol last-item
#
# Compare the columns HR@10 and NDCG@10 with papers that rank the whole catalogue without the films that a user has seen.
name: movielens

what:
  data: movielens-data
  seed: 1
  shards: 4
  users_per_shard: 32
  steps: 400
  reduction: exact32
  model: {preset: next_item, window: 64}
  negatives: {in_batch: 256, random: 256}

how: # changes no bit of the result
  checkpoint: {every: 100, keep: 3}
  workers: {min: 1, max: 4}

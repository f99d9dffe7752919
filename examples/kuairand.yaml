# Short videos: KuaiRand-Pure (CC BY-SA 4.0), 27,076 users, 7,472 videos, 1.04 million actions. Results are in examples/data/README.md.
#
# To get the data: https://kuairand.com. The import below reads the form that the GitHub repository
# wmyh-0416/kuairand-short-video-recommender has at commit 59b6e92272c505b0d90bc6279acc42c9bc575b7a, folder processed: splits/val.parquet
# and splits/test.parquet (the log of 2022-04-25 to 05-08), user_sequences.parquet (what users watched before, without times), and
# item_features.parquet. Put the four files into the folder kuairand-raw, then:
#
#   bin/ringleader data import kuairand-raw/val.parquet kuairand-raw/test.parquet kuairand-raw/user_sequences.parquet \
#       --out examples/kuairand-data --name kuairand-pure --sql examples/kuairand.sql --positive 'like,long view,click,watched' \
#       --items kuairand-raw/item_features.parquet --item-id video_id --interest tag \
#       --item-text "\"'t' || replace(tag, ',', ' t')\"" --item-text "'a' || author_id" \
#       --item-text "\"'m' || substr(upload_dt::VARCHAR, 1, 7)\"" --item-text "'d' || floor(log2(1 + video_duration / 1000))" \
#       --cut '2022-05-05 16:00' --eval-days 3 --holdout 0.25
#   bin/ringleader local examples/kuairand.yaml --dir kuairand-run --workers 2
#   bin/ringleader evaluate kuairand-run --data examples/kuairand-data
#
# The texts are tags, author, month of upload and length. The file's other columns are totals of the whole month, so they
# contain data from after the cut.
name: kuairand

what:
  data: kuairand-data
  seed: 1
  # In-batch negatives are positives of the shard's own users, so few large shards have more different negatives than many
  # small ones.
  shards: 4
  users_per_shard: 32
  steps: 600
  reduction: exact32
  model:
    preset: small
    window: 24 # with 32 users in a shard. Windows of 64 with 16 users were worse in a single comparison
  negatives:
    in_batch: 512
    random: 512
  loss:
    horizon_days: 3 # the part of the log with times is two weeks long
    newest_weight: equal # the newest position, which is served, weighs as much as all others together
  optimizer:
    lr: 0.003

how: # changes no bit of the result
  checkpoint: {every: 100, keep: 3}
  workers: {min: 1, max: 4}

# A gift wholesaler's invoices: UCI Online Retail (Chen et al. 2012), 4,363 customers, 3,633 products, 399,207 lines. Results are in
# examples/data/README.md.
#
# To get the data: data/onlineretail.rda of the GitHub repository allanvc/onlineretail at commit 3a77afe42f2650c54221573f9537e45cde646834,
# written as onlineretail.csv.gz by R's write.csv, in UTC. Then:
#
#   bin/ringleader data import onlineretail.csv.gz --out examples/online-retail-data --name online-retail \
#       --user CustomerID --time InvoiceDate --item 'upper(StockCode)' --duration 'abs(Quantity)' \
#       --action "CASE WHEN InvoiceNo LIKE 'C%' OR Quantity < 0 THEN 'cancel' ELSE 'purchase' END" --positive purchase \
#       --where "CustomerID IS NOT NULL AND Quantity <> 0 AND regexp_matches(StockCode, '^[0-9]{5}[A-Za-z]{0,2}\$')" \
#       --item-text Description --cut 2011-11-20 --eval-days 14 --holdout 0.25
#   bin/ringleader local examples/online-retail.yaml --dir online-retail-run --workers 2
#   bin/ringleader evaluate online-retail-run --data examples/online-retail-data
#
# The condition drops lines without a customer, and lines for postage or fees. The quantity is imported as the duration.
name: online-retail

what:
  data: online-retail-data
  seed: 1
  shards: 4
  users_per_shard: 16
  steps: 200
  reduction: exact32
  model:
    preset: small
    window: 64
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

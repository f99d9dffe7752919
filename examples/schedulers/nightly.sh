#!/usr/bin/env bash
# The daily loop of docs/guides/recommender/daily.md: adds the day to the data set, trains from
# scratch if the model is a week old, embeds, and publishes. For cron:
#
#   PATH=/usr/local/bin:/usr/bin:/bin
#   RINGLEADER_COORDINATORS=head1:7600,head2:7600,head3:7600
#   RINGLEADER_TOKEN_FILE=/srv/ringleader/nightly.token
#   SHOP=/srv/shop
#   0 3 * * *  flock /srv/shop/lock /srv/ringleader/nightly.sh /srv/shop/job.yaml
#   @reboot    flock /srv/shop/lock /srv/ringleader/nightly.sh /srv/shop/job.yaml $(date -d '27 hours ago' +\%F)
#
# Usage: nightly.sh JOB [DAY [STEP...]]. DAY is yesterday by default. The workers must reach SHOP, which has:
#
#   logs/DAY.csv           the actions of a day, in any format of the import; you write them
#   data/DAY, runs/DAY     data sets and models; you make the first ones, and the link current
#   current-data, current  links to the newest ones, for ringleader serve
#   vectors                embeddings
#
# The day is the key of the job. So a second call does nothing twice, and the next night makes up for
# one that failed. The job outlives this script, as at a reboot. To end the training, stop the script,
# and then run "ringleader job cancel nightly-2026-12-24".
set -euo pipefail
job=$1 day=${2:-$(date -d yesterday +%F)}
previous=$(basename "$(readlink "$SHOP/current")") published=$(basename "$(readlink "$SHOP/current-data")")
week_ago=$(date -ud "$day 7 days ago" +%F)
if [[ $previous > $week_ago ]]; then model=$previous; else model=$day; fi
data=$SHOP/data/$day run=$SHOP/runs/$model

add() {
  [[ ! -f $data/dataset.json ]] || return 0
  local sets=("$SHOP"/data/*/dataset.json) logs=() file last
  last=$(basename "$(dirname "${sets[-1]}")")
  for file in "$SHOP"/logs/*; do
    local name=${file##*/}
    if [[ ${name:0:10} > $last && ! ${name:0:10} > $day ]]; then logs+=("$file"); fi
  done
  ((${#logs[@]})) || { echo "$SHOP/logs has no file after $last and up to $day" >&2; return 3; }
  ringleader data add "$SHOP/data/$last" "${logs[@]}" --out "$data"
}

train() {
  [[ $model != "$previous" ]] || return 0
  ringleader job submit "$job" --set "what.data=$data" --set "how.store=$run" \
    --key "nightly-$day" --retry --wait --timeout 20h
}

# Optional, and only run by name: stored terms take the place of the learned score.
terms() { ringleader checkpoint choose-terms "$run" --data "$data" --previous "$SHOP/runs/$previous"; }

embed() { ringleader embed "$run" --data "$data" --out "$SHOP/vectors" --full; }

# A rename replaces a link in one step. The previous model can read today's data, so the data come first.
publish() {
  ln -sfn "data/$day" "$SHOP/.next" && mv -T "$SHOP/.next" "$SHOP/current-data" &&
    ln -sfn "runs/$model" "$SHOP/.next" && mv -T "$SHOP/.next" "$SHOP/current"
}

# attempt STEP tries three times. Exit codes 2 and 3 are wrong flags or input, so it stops at once.
attempt() {
  local code pause
  for pause in 60 600 0; do
    "$1" && return || code=$?
    case $code in 2 | 3) return "$code" ;; esac
    sleep "${PAUSE:-$pause}"
  done
  return "$code"
}

[[ $published < $day || ($published == "$day" && $model != "$previous") ]] || exit 0 # the day is published
if (($# > 2)); then # a scheduler runs the steps, and repeats them
  for step in "${@:3}"; do "$step"; done
else
  for step in add train embed publish; do attempt $step; done
fi

#!/usr/bin/env bash
# The daily loop of docs/guides/recommender/daily.md: adds the day to the data set, trains from
# scratch if the model is a week old, embeds, retrains the ranker if there is one, and publishes. For cron:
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
#   current-data, current  links to the published ones, for ringleader serve
#   vectors                embeddings
#   nights                 what the steps of each night have done
#
# For a ranker, set RANKER to its job file, and import the first data set with --requests. SHOP then also has:
#
#   shown/DAY.csv          the impressions of a day; you write them
#   rankers/DAY            a ranker for each night
#   current-ranker         a link to the published one, for ringleader serve --ranker
#
# To train on the servers' own log instead of shown, put "--served PLACE --windows click=30m,buy=7d" into
# ADD_FLAGS.
#
# Each night first trains a ranker without the labels that the published one has not seen, and compares
# the two on these. Unless it is clearly worse, the job trains again on all days, and that ranker is
# published. If too few users have a label, the published ranker stays until later nights have more.
# GATE_FLAGS has further flags of "evaluate", such as "--waive few-users:hide".
#
# Each night extends the data set that current-data names, so whatever you retire or erase there stays
# gone. That data set records which logs it has. ADD_FLAGS has further flags of "data add", such as
# "--keep-days 365 --items /srv/shop/items.csv".
#
# The day is the key of the job. So a second call does nothing twice, and the next night makes up for
# one that failed. The job outlives this script, as at a reboot. To end the training, stop the script,
# and then run "ringleader job cancel nightly-2026-12-24".
set -euo pipefail
job=$1 day=${2:-$(date -d yesterday +%F)}
previous=$(basename "$(readlink "$SHOP/current")")
week_ago=$(date -ud "$day 7 days ago" +%F)
if [[ $previous > $week_ago ]]; then model=$previous; else model=$day; fi
run=$SHOP/runs/$model
read -ra add_flags <<<"${ADD_FLAGS:-}"
read -ra gate_flags <<<"${GATE_FLAGS:-}"
if [[ -n ${RANKER:-} ]]; then
  [[ " ${ADD_FLAGS:-}" == *" --served"* ]] || add_flags+=(--daily-requests "$SHOP/shown")
  add_flags+=(--rank-cut end)
fi

# A scheduler runs each step in a new process, so the steps leave notes for each other.
read_note() { [[ ! -f $SHOP/nights/$1 ]] || cat "$SHOP/nights/$1"; }
write_note() { echo "$2" >"$SHOP/nights/.next" && mv "$SHOP/nights/.next" "$SHOP/nights/$1"; }

# A rename replaces a link in one step.
set_link() { ln -sfn "$2" "$SHOP/.next" && mv -T "$SHOP/.next" "$SHOP/$1"; }

identify() { sha256sum <"$1/dataset.json" | cut -c -16; }

# find_data sets data to tonight's data set. It fails if there is none, or if somebody has published
# another one since it was made.
find_data() {
  local base
  base=$(identify "$SHOP/current-data") || return
  data=$(read_note "$day.from-$base")
  [[ -n $data && -f $SHOP/$data/dataset.json ]]
}

add() {
  ! find_data || return 0
  local base number=1
  base=$(realpath "$SHOP/current-data") || return 3
  data=data/$day
  while [[ -f $SHOP/$data/dataset.json ]]; do data=data/$day.$((++number)); done
  ringleader data add "$base" --daily-logs "$SHOP/logs" --until "$day" "${add_flags[@]}" --out "$SHOP/$data" &&
    write_note "$day.from-$(identify "$base")" "$data"
}

# submit JOB STORE KEY NOTE trains on tonight's data set. A key names one job, so a retry keeps the data
# set with which the training began. The note records it.
submit() {
  if [[ -z $(read_note "$4") ]]; then add && write_note "$4" "$data" || return; fi
  ringleader job submit "$1" --set "what.data=$SHOP/$(read_note "$4")" --set "how.store=$2" \
    --key "$3" --retry --wait --timeout 20h
}

train() { [[ $model == "$previous" ]] || submit "$job" "$run" "nightly-$day" "$day.trained"; }

# find_until DATA prints where the impressions of a data set end.
find_until() { grep -m1 '"until_ms"' "$SHOP/$1/dataset.json" || echo none; }

# choose_cut prints where the published ranker's data ended, but holds out at least a day. After a trial
# has lost, the next one gets that night's data too, or it would lose again in the same way.
choose_cut() {
  local ranked until
  ranked=$({ read_note ranked-until && read_note lost-until; } | tr -dc '0-9\n' | sort -n | tail -1)
  until=$(find_until "$data" | tr -dc 0-9)
  if [[ -n $ranked ]] && ((ranked < until - 86400000)); then echo $(((ranked + 999) / 1000)); else echo last-day; fi
}

# judge_ranker notes whether tonight's ranker has passed. Any other failure of evaluate fails the night.
judge_ranker() {
  local trial=$SHOP/trials/$day
  if [[ ! -f $trial/data/dataset.json ]]; then
    ringleader data add "$SHOP/$data" --rank-cut "$(choose_cut)" --out "$trial/data" || return
  fi
  write_note "$day.trial-data" "trials/$day/data" && submit "$RANKER" "$trial/ranker" "trial-$day" "$day.trial-data" || return
  if RINGLEADER_ERROR_FILE=$trial/error ringleader evaluate "$trial/ranker" --against "$SHOP/current-ranker" --data "$trial/data" \
    --require not-worse "${gate_flags[@]}" --json="$trial/report"; then
    write_note "$day.verdict" passed
  else
    cat "$trial/error" >&2
    if grep -q 'clearly worse' "$trial/error"; then
      write_note lost-until "$(find_until "$data")" && write_note "$day.verdict" worse
    else
      grep -q '"few-users:' "$trial/error" && write_note "$day.verdict" undecided
    fi
  fi && rm -r "$trial"
}

rank() {
  [[ -n ${RANKER:-} ]] || return 0
  add || return
  [[ $(find_until "$data") != "$(read_note ranked-until)" ]] || return 0 # no new impression
  if [[ -e $SHOP/current-ranker && -z $(read_note "$day.verdict") ]]; then judge_ranker || return; fi
  if [[ $(read_note "$day.verdict") =~ worse|undecided ]]; then
    echo "the published ranker stays" >&2
  else
    submit "$RANKER" "$SHOP/rankers/$day" "ranker-$day" "$day.ranker-data" && write_note "$day.ranker" "rankers/$day"
  fi
}

# Optional, and only run by name: stored terms take the place of the learned score.
terms() { add && ringleader checkpoint choose-terms "$run" --data "$SHOP/$data" --previous "$SHOP/runs/$previous"; }

embed() {
  add && ringleader embed "$run" --data "$SHOP/$data" --out "$SHOP/vectors" --full && write_note "$day.embedded" "$data"
}

has_stale_vectors() { [[ -f $SHOP/nights/$day.embedded && $(read_note "$day.embedded") != "$data" ]]; }

# If an item was recalled during the night, the day is added again, on top of the recall. The previous
# models can read today's data, so the data come first.
publish() {
  while ! find_data || has_stale_vectors; do
    add || return
    if has_stale_vectors; then embed || return; fi
  done
  set_link current-data "$data" && set_link current "runs/$model" || return
  if [[ -f $SHOP/nights/$day.ranker ]]; then
    set_link current-ranker "$(read_note "$day.ranker")" || return
    write_note ranked-until "$(find_until "$(read_note "$day.ranker-data")")" || return
  fi
  write_note published "$day"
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

[[ $(read_note published) < $day ]] || exit 0
mkdir -p "$SHOP/nights"
if [[ ! -L $SHOP/current-data && ! -e $SHOP/current-data ]]; then # nothing is published yet
  sets=("$SHOP"/data/*/dataset.json)
  [[ -f ${sets[-1]} ]] || { echo "$SHOP/data has no data set; expected an import" >&2; exit 3; }
  set_link current-data "data/$(basename "$(dirname "${sets[-1]}")")"
fi
if (($# > 2)); then # a scheduler runs the steps, and repeats them
  for step in "${@:3}"; do "$step"; done
else
  for step in add train embed rank publish; do attempt $step; done
fi

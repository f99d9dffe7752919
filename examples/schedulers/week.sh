#!/usr/bin/env bash
# Fine-tunes the published model on a week's data, and publishes the result if it is better there.
# See docs/guides/trainer/schedules.md.
set -euo pipefail
week=$1
[ ! -e "done-$week" ] || exit 0

# A repeat must compare with the same model, even if it has already published the new one.
[ -e "rival-$week" ] || ln published "rival-$week"
rival=$(cat "rival-$week")

train() { ringleader job submit job.yaml --set "what.program.config.week=$week" --retry --wait "$@"; }
score() { ringleader job show "$1" --json | jq -e '.best.value | numbers'; }

train --key "new-$week" --start-from "$rival/step-best"

# A fork that ends at its source's step trains nothing, and only evaluates.
step=$(ringleader job show "$rival" --json | jq -e .best.step)
train --key "old-$week" --resume "$rival/step-best" --fork --set "what.steps=$step"

new=$(score "new-$week")
old=$(score "old-$week")
if jq -en "$new < $old"; then
    ringleader job keep "new-$week"
    [ -e "new-$week.safetensors" ] || ringleader checkpoint export "new-$week/step-best" --out "new-$week.safetensors"
    ln -sfn "new-$week.safetensors" weekly.safetensors
    echo "new-$week" > published.next
    mv published.next published
fi
touch "done-$week"

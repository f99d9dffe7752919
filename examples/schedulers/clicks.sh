#!/usr/bin/env bash
# The daily loop of a click model (docs/guides/trainer/large-data.md): trains the files that no earlier
# day has trained, and goes on from that day's weights and optimizer. For cron:
#
#   PATH=/usr/local/bin:/usr/bin:/bin
#   RINGLEADER_COORDINATORS=head1:7600,head2:7600,head3:7600
#   RINGLEADER_TOKEN_FILE=/srv/ringleader/nightly.token
#   0 3 * * *  /srv/ringleader/clicks.sh /srv/ads/clicks.yaml $(date +\%F) --set what.program.config.rows=$(cat /srv/ads/ids)
#
# Usage: clicks.sh JOB DAY [FLAG...]. The job is a stream with epochs: 1, such as examples/programs/clicks.yaml.
# The file JOB.last has the last day that has succeeded. So a second call does nothing twice, a call
# after a repair goes on from the failed step, and the next day makes up for one that has failed.
set -euo pipefail
job=$1 day=$2 from=()
if [[ -f $job.last ]]; then
  last=$(<"$job.last")
  [[ $last < $day ]] || exit 0
  from=(--resume "clicks-$last" --fork)
fi
ringleader job submit "$job" --key "clicks-$day" "${from[@]}" --retry --wait "${@:3}"
echo "$day" >"$job.next" && mv "$job.next" "$job.last"

#!/usr/bin/env bash
# Runs the crontab of docs/guides/trainer/schedules.md under cron as an ordinary user, through a reboot of cron's machine.
# Called by test.sh on its copy of this machine's files, in a network namespace of its own. Workers use $PYTHON.
set -euo pipefail
: "${RINGLEADER_COPY:?run scripts/deploy/test.sh cron}"
page=$PWD/docs/guides/trainer/schedules.md
die() { echo "cron: $*" >&2; cat night.log >&2; exit 1; }
until_ok() {
  for _ in $(seq 180); do
    "$@" >/dev/null 2>&1 && return
    sleep 1
  done
  die "$* does not succeed"
}

ip link set lo up
install -m 755 bin/ringleader /usr/local/bin/
id ada >/dev/null 2>&1 || useradd --create-home ada
cp -R scripts/deploy/night /srv/nightly
cp examples/schedulers/night.{service,timer} /srv/nightly
echo "  python: $PYTHON" >>/srv/nightly/job.yaml
cd /srv/nightly
for file in night.{sh,crontab}; do
  sed -n "/^# $file\$/,/^\`\`\`/p" "$page" | sed '$d' >"$file"
done
systemd-analyze verify ./night.service ./night.timer

export RINGLEADER_COORDINATORS=127.0.0.1:7600 RINGLEADER_TOKEN_FILE=/srv/cluster/key
mkdir /srv/cluster
(umask 077 && ringleader token new >$RINGLEADER_TOKEN_FILE && ringleader token issue --role submitter --name ada >ada.token)
chown -R ada .
trap 'jobs -p | xargs -r kill -KILL' EXIT
ringleader coordinator --data-dir /srv/cluster/log --stores /srv/cluster/jobs 2>/dev/null &

# It is noon in cron's time zone, so both lines name the same day. The machine's own entries must not run.
zone=TEST$(($(date -u +%-H) - 12))
day=$(TZ=$zone date +%F)
mount -t tmpfs tmpfs /etc/cron.d
mount --bind /dev/null /etc/crontab
mount -t tmpfs tmpfs /var/spool/cron/crontabs
# boot SCRIPT: starts cron with the crontab that a script of sed leaves. SIGTERM shuts the "machine" down.
boot() {
  { echo "TZ=$zone" && sed "$1" night.crontab; } | crontab -u ada -
  rm -f /run/crond.reboot /run/crond.pid
  unshare --pid --fork --kill-child bash -c 'trap "kill -TERM -1; sleep 2; exit" TERM; cron -f & wait' &
  machine=$!
}

boot '/^@reboot/d; s/^0 3 /* * /'
until_ok ringleader job show "base-$day"
kill "$(pgrep -P $machine)"
wait $machine || true
ringleader job show "base-$day" --json | jq -e '.state == "queued"' >/dev/null || die "the shutdown has ended the job"

ringleader worker --dir /srv/cluster/worker --allow-programs --program-user root --lanes 1 2>/dev/null &
boot '/^0 3 /d'
until_ok test -s model.safetensors
[ "$(ringleader job list | grep -c succeeded)" = 2 ] || die "want two jobs that have succeeded"
echo "cron has submitted base-$day, and has published $(readlink model.safetensors) after a reboot"

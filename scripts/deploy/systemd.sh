#!/usr/bin/env bash
# Runs in a machine that test.sh has booted: sets Ringleader up as deploy/README.md says, trains a job, a program and a project,
# and ends the machine. /result then has the exit status.
trap 'echo $? >/result; journalctl --no-pager --output=cat --unit="ringleader-*" >/journal; systemctl poweroff' EXIT
set -euxo pipefail

cd /source
install -m 755 bin/ringleader-cuda /usr/bin/ringleader
install -D -m 644 deploy/systemd/*.service deploy/systemd/*.timer -t /etc/systemd/system/
install -D -m 644 deploy/systemd/ringleader.sysusers.conf /etc/sysusers.d/ringleader.conf && systemd-sysusers
install -d /etc/ringleader/worker
ringleader token new > /etc/ringleader/token
ringleader token issue --role worker --token-file /etc/ringleader/token > /etc/ringleader/worker/key
chown ringleader /etc/ringleader/token /etc/ringleader/worker/key
install -d -o ringleader /srv/ringleader /srv/ringleader/jobs
printf 'BIND=127.0.0.1:7600\nPEERS=127.0.0.1:7600\nFLAGS=--stores /srv/ringleader/jobs\n' >/etc/ringleader/coordinator.env
printf 'BIND=127.0.0.1:0\nCOORDINATORS=127.0.0.1:7600\nFLAGS=--allow-programs --lanes 2\n' >/etc/ringleader/worker.env
python3 -m zipfile -e /index/uv/*.whl /root/uv && install -m 755 /root/uv/uv-*.data/scripts/uv /usr/local/bin/
systemd-run python3 -m http.server --bind 127.0.0.1 --directory /index 8000
echo UV_DEFAULT_INDEX=http://127.0.0.1:8000 >>/etc/ringleader/worker.env
systemctl daemon-reload

# until_ok COMMAND...: repeats a command until it succeeds.
until_ok() { for _ in $(seq 300); do "$@" && return; sleep 0.2; done; return 1; }

# worker_root prints the path below which the files appear as the worker sees them.
worker_root() { echo "/proc/$(systemctl show --property MainPID --value ringleader-worker@cpu)/root"; }

check_log_is_hidden() {
  local visible
  test -n "$(ls /var/lib/ringleader-coordinator)"
  visible=$(ls "$(worker_root)/var/lib/ringleader-coordinator")
  test -z "$visible"
}

# The worker starts first, as on a machine that gets its coordinator later.
systemctl enable --now ringleader-worker@cpu
until_ok test -s /var/lib/ringleader-worker/cpu/id
systemctl enable --now ringleader-coordinator

cd /srv/ringleader
cp /source/examples/data/complete-journey/purchases.parquet log.parquet
cp /source/examples/retail.yaml job.yaml
export RINGLEADER_TOKEN_FILE=/etc/ringleader/token RINGLEADER_COORDINATORS=127.0.0.1:7600
ringleader data import log.parquet --out shop --user household_id --item product_id --time unix_s
ringleader job submit job.yaml --set what.data=shop --set what.steps=12 --set how.store=run --wait
ringleader evaluate --checkpoint run --data shop
check_log_is_hidden

# A worker that is stopped finishes its step, and stores the program's state: the job has no other checkpoint until its end.
program=(/source/examples/programs/regression.yaml --set what.epochs=40 --set how.checkpoint.every=0)
job_has() { ringleader job show program --json | jq -e "$1" >/dev/null; }
ringleader job submit "${program[@]}" --key program
until_ok job_has '.progress.loss > 0'
systemctl stop ringleader-worker@cpu
job_has '.state != "succeeded" and .checkpoints[0].step > 0'
systemctl start ringleader-worker@cpu
ringleader job submit "${program[@]}" --key program --wait --timeout 5m
ringleader local --job "${program[@]}" --dir /root/undisturbed --workers 1 >/dev/null
cmp <(ringleader checkpoint digest /root/undisturbed) <(ringleader checkpoint digest "$(ringleader job show program --json | jq -r .spec.how.store)")

# A researcher has only a token.
ringleader token issue --role submitter --name researcher >/root/researcher
ringleader job submit /source/project/job.yaml --set what.program.config.key=/etc/ringleader/worker/key \
  --token-file /root/researcher --wait --timeout 5m

# PinnerFormer trains on a GPU.
echo LD_LIBRARY_PATH=/gpu >/etc/ringleader/worker-cuda:0.env
systemctl start ringleader-worker@cuda:0
ringleader job submit /gpu/gpu-job.yaml --set what.data=/gpu/data --set how.store=/srv/ringleader/gpu --wait --timeout 5m
ringleader checkpoint digest /srv/ringleader/gpu >/gpu-digest
systemctl stop ringleader-worker@cuda:0

# A device has flags of its own. This worker finds no driver, and so takes only programs.
printf 'CUDA_VISIBLE_DEVICES=0,1\nFLAGS=--allow-programs --label gpu=second\n' >/etc/ringleader/worker-cuda:1.env
systemctl start ringleader-worker@cuda:1
until_ok sh -c 'ringleader worker list | grep -q "cuda:1.*gpu=second"'
systemctl stop ringleader-worker@cuda:1

# systemd starts a drained worker again, and it stays away until it is undrained.
worker=$(cat /var/lib/ringleader-worker/cpu/id)
ringleader worker drain "$worker"
until_ok sh -c 'journalctl --unit=ringleader-worker@cpu | grep -q "this worker was drained"'
until_ok ringleader worker undrain "$worker"
until_ok sh -c "ringleader worker list | grep -q '^$worker *idle'"

# Processes follow a changed key, without a restart.
(umask 077 && ringleader token new >/root/new && cat /root/new /etc/ringleader/token >/root/both)
cat /root/both >/etc/ringleader/token
until_ok env RINGLEADER_TOKEN_FILE=/root/new ringleader worker list

# The worker sees neither the cluster's key, also after an editor has replaced the file, nor the coordinator's log.
install -m 600 -o ringleader /root/both /etc/ringleader/edited && mv /etc/ringleader/edited /etc/ringleader/token
view=$(worker_root)
test -s "$view/etc/ringleader/worker/key"
test ! -e "$view/etc/ringleader/token"
check_log_is_hidden

# The guide's commands for a restore keep the jobs, and the running worker still does not see the log.
systemctl stop ringleader-coordinator
cd /root
sed -n '/^dir=.var.lib/,/^systemctl start/p' /source/deploy/README.md >restore.sh
test -s restore.sh
bash -ex restore.sh
until_ok job_has '.state == "succeeded"'
check_log_is_hidden

systemctl stop ringleader-worker@cpu ringleader-coordinator
! systemctl is-failed ringleader-worker@cpu ringleader-coordinator

# shellcheck shell=bash disable=SC2154
# Tests deploy/slurm/pool.sh. slurm.sh reads this file in a subshell, once Slurm is running.
mkdir pool
(umask 077 && ringleader token new >pool/key &&
  ringleader token issue --token-file pool/key --role worker >pool/worker.key &&
  ringleader token issue --token-file pool/key --role viewer --name pool >pool/viewer)
export RINGLEADER_COORDINATORS=127.0.0.1:7610 RINGLEADER_TOKEN_FILE=pool/key RINGLEADER_WORKER_KEY=pool/worker.key
export RINGLEADER_POOL_DIR=pool RINGLEADER_POOL_IDLE=5s RINGLEADER_POOL_MAX=3
export RINGLEADER_WORKER_FLAGS='--allow-programs --program-user root --lanes 1'

start_coordinator() {
  ringleader coordinator --data-dir pool/coordinator --bind "$RINGLEADER_COORDINATORS" --stores "$work/pool/jobs" 2>>pool/coordinator.log &
  coordinator=$!
}
run_pool() { RINGLEADER_TOKEN_FILE=pool/viewer ./pool.sh --partition=borrowed "$@" | tee -a pool/pool.log; }
count_pool() { squeue --noheader --name ringleader-pool-slurm | wc -l; }
# want_pool N WHEN: runs the script twice, and checks the number of its Slurm jobs.
want_pool() {
  run_pool
  run_pool
  [ "$(count_pool)" = "$1" ] || die "the pool has $(count_pool) workers $2, want $1"
}
# read_job EXPRESSION: prints a Python expression of the job j.
read_job() { ringleader job show pooled --json | "$PYTHON" -c "import json, sys; j = json.load(sys.stdin); print($1)"; }

start_coordinator
want_pool 0 "without a job"
for wrong in RINGLEADER_POOL_MAX=-1 RINGLEADER_POOL_IDLE=0s RINGLEADER_DEVICE=tpu RINGLEADER_WORKER_KEY=missing; do
  [[ $(env "$wrong" ./pool.sh 2>&1) = *"$wrong: want"* ]] || die "pool.sh accepts $wrong"
done

# The program's data set needs a file, which the test takes away.
mkdir pool-data
echo 2000 >pool-data/rows
sed "s|size=(2000,|size=(int(open('$work/pool-data/rows').read()),|" regression.py >pooled.py
sed s/regression.py/pooled.py/ regression.yaml >pooled.yaml

# No checkpoint is due, so only the preemption saves a step.
job=(pooled.yaml --set how.python="$PYTHON" --set what.epochs=200 --set how.checkpoint.every=0)
ringleader job submit "${job[@]}" --key pooled --set how.workers.min=2 --set how.workers.max=2
RINGLEADER_POOL_MAX=1 want_pool 0 "for a job that is larger than the pool"
until_is 'can provide at most 1' read_job 'j["reason"]'
run_pool --partition=short
until_is 'pending: PartitionTimeLimit' run_pool --partition=short
RINGLEADER_POOL_MAX=0 want_pool 0 "with a maximum of 0"
for _ in 1 2 3; do
  RINGLEADER_WORKER_FLAGS='--allow-programs --no-such-flag' run_pool
  (($(count_pool) <= 2)) || die "workers that fail have made the pool grow to $(count_pool)"
done
until_is '^0$' count_pool
RINGLEADER_DEVICE=cuda want_pool 0 "with GPUs, for a job on CPUs"
grep -q 'failed with exit code 2.*no-such-flag' pool/pool.log || die "pool.sh does not report the workers that have failed"
want_pool 2 "for a job of two"
until_is True read_job 'j["step"] > 0'
urgent=$(sbatch --parsable --ntasks=8 --wrap 'exec sleep infinity')
until_is JobState=RUNNING scontrol show job "$urgent"
[ "$(scontrol show jobs | grep -c 'PreemptTime=[0-9]')" = 2 ] || die "Slurm has not preempted both workers"
until_is waiting read_job 'j["reason_detail"]["kind"]'
made=$(read_job 'j["step"]') stored=$(read_job 'j["checkpoints"][-1]["step"]')
((stored >= made)) || die "the preempted workers have made $made steps, and saved $stored"

# While the node is taken, the pending jobs follow the demand.
ringleader job set pooled how.workers.max=4
want_pool 3 "at its maximum"
kill $coordinator && wait $coordinator
! run_pool || die "pool.sh succeeds without a leader"
[ "$(count_pool)" = 3 ] || die "pool.sh has changed the pool without a leader"
start_coordinator
ringleader job pause pooled --wait # until then, a new leader still expects the former gang
want_pool 0 "for a paused job"
ringleader job resume pooled
want_pool 3 "after the pause"

# The job loses its data. The pool empties, and then borrows a single worker for a trial.
mv pool-data/rows pool-data/moved
scancel "$urgent"
until_is 'pool-data/rows.*next attempt' read_job 'j["reason"]'
until_is '^0$' count_pool
: >pool/pool.log
emptied=$SECONDS
until grep -q submitted pool/pool.log && [ "$(count_pool)" = 0 ]; do
  ((SECONDS - emptied < 300)) || die "no trial has come and gone"
  run_pool
  sleep 2
done
want_pool 0 "after a trial"
[ "$(grep -c submitted pool/pool.log)" = 1 ] || die "the pool has borrowed more than one worker for a trial"
echo "without its data, the job has borrowed 1 worker in $((SECONDS - emptied)) s: $(read_job 'j["reason"]')"

# The data returns, and nobody tells the cluster.
mv pool-data/moved pool-data/rows
until [ "$(read_job "j['step'] > $stored")" = True ]; do
  ((SECONDS - emptied < 900)) || die "the job does not continue after its data has returned"
  run_pool
  sleep 5
done
until_is succeeded read_job 'j["state"]'
(($(read_job 'j["generations"][-1]["first_step"]') >= stored)) || die "the job has gone back before step $stored"
until_is '^0$' count_pool
want_pool 0 "after the job"
[ "$(ls /var/tmp/ringleader-pool-slurm-0)" = cache ] || [ -z "$(ls /var/tmp/ringleader-pool-slurm-0)" ] || die "the workers have left their folders"
ringleader local "${job[@]}" --dir pool/undisturbed --workers 1 >/dev/null 2>&1
digest=$(ringleader checkpoint digest pooled)
[ "$digest" = "$(ringleader checkpoint digest pool/undisturbed)" ] || die "the pool's job has other weights than an undisturbed one"

# A worker of a GPU pool gets one GPU, and returns it if the rest of its gang never comes.
ringleader job submit "${job[@]}" --set how.device=cuda --set how.workers.min=2
ringleader worker wanted --device cuda --label pool=other --max 1 # a second pool, which never delivers
RINGLEADER_DEVICE=cuda RINGLEADER_POOL_MAX=1 run_pool --gres-flags=enforce-binding
RINGLEADER_DEVICE=cuda RINGLEADER_POOL_MAX=1 want_pool 1 "for a job on GPUs"
until_is cuda:0 ringleader worker list
until_is gpu squeue --noheader --name ringleader-pool-slurm --Format tres-per-task
until_is '^0$' count_pool
kill $coordinator
echo "the pool lost all workers at step $stored, ended with the undisturbed digest $digest, and is empty"

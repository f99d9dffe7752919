#!/bin/bash
#SBATCH --job-name=ringleader
#SBATCH --ntasks=4
#SBATCH --requeue
#SBATCH --signal=B:TERM@120
#SBATCH --output=%x-%j.log
#SBATCH --open-mode=append
#
# Trains a job on all tasks of a Slurm job. Submitted again or requeued, the job continues from its newest checkpoint, on any
# number of tasks, with the same bits:
#
#   sbatch --ntasks=8 deploy/slurm/ringleader.sbatch [JOB [FLAG...]]       default: job.yaml; the flags are those of job submit
#   RINGLEADER_DEVICE=cuda sbatch --ntasks=8 --gpus-per-task=1 deploy/slurm/ringleader.sbatch
#
# RINGLEADER_WORKER_FLAGS and RINGLEADER_COORDINATOR_FLAGS have further flags. The workers run programs, since all jobs are yours.
#
# Two minutes before the time limit, the workers store their state, and the script requeues the job.
#
# The submission directory must be shared by all nodes. It gets the folder "run" with the keys, the coordinator's log and the
# checkpoints.
set -euf
job=${1:-job.yaml} device=${RINGLEADER_DEVICE:-cpu}
[[ $device =~ ^(cpu|cuda)$ ]] || { echo "RINGLEADER_DEVICE=$device: allowed: cpu, cuda" >&2; exit 2; }
cd "$SLURM_SUBMIT_DIR"
run=$PWD/run
mkdir -p "$run/jobs"
[ -s "$run/token" ] || (umask 077 && ringleader token new > "$run/token")
(umask 077 && ringleader token issue --role worker --token-file "$run/token" > "$run/worker.key")

# keep_running COMMAND...: starts a command again until SIGHUP. A requeue sends SIGTERM to all processes of the job at once, but the
# workers need the coordinator to store their state.
keep_running() {
  trap : TERM
  trap 'kill $pid; wait $pid; exit' HUP
  while :; do
    "$@" &
    pid=$!
    while kill -0 $pid 2>/dev/null; do wait $pid || true; done # a signal ends wait, too
    sleep 0.5
  done
}

# The coordinator runs on the first node, beside the script.
head=$(scontrol show hostnames "$SLURM_JOB_NODELIST" | head -n 1)
export RINGLEADER_COORDINATORS=${RINGLEADER_HEAD:-$head}:7600 RINGLEADER_TOKEN_FILE=$run/token
keep_running ringleader coordinator --data-dir "$run/coordinator-$SLURM_JOB_ID-${SLURM_RESTART_COUNT:-0}" --bind "$RINGLEADER_COORDINATORS" \
  --stores "$run/jobs" ${RINGLEADER_COORDINATOR_FLAGS:-} &
coordinator=$!

# run_worker DEVICE RUN is a task. With proctrack/cgroup, Slurm signals only this shell, which passes SIGTERM on to the worker. Other
# plugins signal all processes of a task, so stop_all uses SIGWINCH, which a program's processes ignore.
run_worker() {
  local device=$1 gpus pid status scratch=${TMPDIR:-/tmp}
  # Programs cannot create files in the folders above --dir, and many want to in /tmp.
  if [ "$scratch" -ef /tmp ] && [ -w /var/tmp ]; then scratch=/var/tmp; fi
  scratch=${RINGLEADER_SCRATCH:-$scratch}/ringleader-job-$SLURM_JOB_ID
  if [ "$device" = cuda ]; then
    # A task sees its own GPU (--gpus-per-task), or all that the job has on the node (--gpus-per-node).
    IFS=, read -ra gpus <<<"${CUDA_VISIBLE_DEVICES:?the task has no GPU; want sbatch --gpus-per-task=1}"
    device=cuda:$((SLURM_LOCALID % ${#gpus[@]}))
  fi
  ringleader worker --device "$device" --bind "${RINGLEADER_HEAD:-$(hostname)}:0" --token-file "$2/worker.key" --allow-programs --sandbox-hide "$2" \
    --dir "$scratch/$SLURM_PROCID" --cache "$scratch/cache" ${RINGLEADER_WORKER_FLAGS:-} &
  pid=$!
  trap 'trap "" TERM WINCH; kill $pid' TERM WINCH
  while kill -0 $pid 2>/dev/null; do wait $pid; done
  status=$?
  rm -rf "${scratch:?}/$SLURM_PROCID"
  [ "$(ls "$scratch" 2>/dev/null)" != cache ] || rm -rf "$scratch" # the node's last task removes the cache
  return $status
}

# srun does not take --cpus-per-task from sbatch.
[ -z "${SLURM_CPUS_PER_TASK:-}" ] || export SRUN_CPUS_PER_TASK=$SLURM_CPUS_PER_TASK
srun --kill-on-bad-exit=0 bash -fc "$(declare -f run_worker); run_worker \"\$@\"" - "$device" "$run" &
workers=$!

is_running() { [ "$(squeue --noheader --jobs "$SLURM_JOB_ID" --format %T)" = RUNNING ]; }

# The workers store the state, then the coordinator stops. srun would kill the workers on SIGTERM, so the signal goes to the job step. If
# Slurm ends the job, it has sent the signal to the step already.
stop_all() {
  trap '' TERM
  while kill -0 $workers 2>/dev/null && is_running; do # a task that has just started may miss a signal
    scancel --signal="$(kill -l WINCH)" "$SLURM_JOB_ID.0" || kill $workers || true # scancel knows it only by number
    sleep 1
  done
  wait $workers || true
  kill -HUP $coordinator
  wait $coordinator || true
}
trap stop_all EXIT

# SIGTERM to this script means that the time limit is near, or that Slurm ends the job.
continue_later() {
  if is_running; then
    stop_all
    trap - EXIT
    scontrol requeue "$SLURM_JOB_ID"
  fi
  exit 143
}
trap continue_later TERM

# The job continues from its store by itself.
ringleader job submit "$job" --set how.store="$run/store" ${RINGLEADER_DEVICE:+--set how.device=$device} --key "$SLURM_JOB_NAME" \
  --wait "${@:2}" &
wait $!

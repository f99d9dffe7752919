#!/bin/bash
# Keeps as many preemptible workers in Slurm as the jobs of a standing cluster can use. Run it every
# minute, from cron. The flags are passed to sbatch, and each Slurm job runs one worker:
#
#   deploy/slurm/pool.sh --qos=preemptible --cpus-per-task=8
#
# RINGLEADER_COORDINATORS   addresses of the coordinators (required)
# RINGLEADER_TOKEN_FILE     file with a viewer's token (required)
# RINGLEADER_WORKER_KEY     file with the worker key, readable on all nodes (required)
# RINGLEADER_POOL           name of the pool; its workers have the label pool=NAME (slurm)
# RINGLEADER_POOL_MAX       most workers, running and pending together (8)
# RINGLEADER_POOL_IDLE      --exit-when-idle of the workers (5m)
# RINGLEADER_POOL_MINUTES   longest time limit of a worker (240)
# RINGLEADER_POOL_LABELS    further labels, such as "gpu=h100 site=a"
# RINGLEADER_POOL_CLASS     numerics class of the workers, if the cluster has several
# RINGLEADER_POOL_DIR       folder for the lock and the logs, on all nodes (~/ringleader-pool)
# RINGLEADER_DEVICE         cpu or cuda (cpu)
# RINGLEADER_WORKER_FLAGS   further flags, such as --allow-programs
# RINGLEADER_SCRATCH        folder on each node for the caches (/var/tmp)
set -euf -o pipefail
pool=${RINGLEADER_POOL:-slurm} device=${RINGLEADER_DEVICE:-cpu} max=${RINGLEADER_POOL_MAX:-8}
idle=${RINGLEADER_POOL_IDLE:-5m} minutes=${RINGLEADER_POOL_MINUTES:-240}
name=ringleader-pool-$pool
read -ra flags <<<"${RINGLEADER_WORKER_FLAGS:-}"
labels=("--label=pool=$pool")
for label in ${RINGLEADER_POOL_LABELS:-}; do labels+=("--label=$label"); done

refuse() { echo "pool.sh: $1=${!1:-}: want $2" >&2; exit 2; }

# run_worker is the Slurm job. The worker must be the first process of a job step, because that is
# where Slurm sends SIGTERM at the start of the grace time.
run_worker() {
  scratch=${RINGLEADER_SCRATCH:-/var/tmp}/$name-$UID
  mkdir -p "$scratch"
  [[ -O $scratch && ! -L $scratch ]] || refuse RINGLEADER_SCRATCH "a folder in which $scratch is yours"
  trap 'rm -rf "${scratch:?}/$SLURM_JOB_ID"' EXIT
  trap : TERM # the job must last until the worker has saved its state
  # srun does not take --cpus-per-task from sbatch.
  [ -z "${SLURM_CPUS_PER_TASK:-}" ] || export SRUN_CPUS_PER_TASK=$SLURM_CPUS_PER_TASK
  srun ringleader worker --id "$pool-$SLURM_JOB_ID" --device "${device/cuda/cuda:0}" "${labels[@]}" \
    --exit-when-idle "$idle" --dir "$scratch/$SLURM_JOB_ID" --cache "$scratch/cache" \
    --token-file "$RINGLEADER_WORKER_KEY" --sandbox-hide "$RINGLEADER_TOKEN_FILE" --sandbox-hide "$PWD" "${flags[@]}"
}
if [ "${1:-}" = run-worker ]; then
  run_worker
  exit
fi

[[ $pool =~ ^[a-z0-9][a-z0-9-]*$ ]] || refuse RINGLEADER_POOL "lower-case letters, digits and hyphens"
[[ $device =~ ^(cpu|cuda)$ ]] || refuse RINGLEADER_DEVICE "cpu or cuda"
[[ $max =~ ^(0|[1-9][0-9]{0,3})$ ]] || refuse RINGLEADER_POOL_MAX "0 to 9999"
[[ $minutes =~ ^[1-9][0-9]{1,5}$ ]] || refuse RINGLEADER_POOL_MINUTES "10 to 999999"
[[ $idle =~ ^([0-9]+[hms])+$ && $idle =~ [1-9] ]] || refuse RINGLEADER_POOL_IDLE "a duration such as 90s or 5m"
[[ " ${flags[*]}" != *" --label"* ]] || refuse RINGLEADER_WORKER_FLAGS "labels in RINGLEADER_POOL_LABELS"
[ -n "${RINGLEADER_COORDINATORS:-}" ] || refuse RINGLEADER_COORDINATORS "HOST:PORT,..."
for file in RINGLEADER_TOKEN_FILE RINGLEADER_WORKER_KEY; do
  [ -r "${!file:-}" ] || refuse $file "a readable file"
  export "$file=$(realpath --no-symlinks "${!file}")"
done

dir=${RINGLEADER_POOL_DIR:-$HOME/ringleader-pool}/$pool
mkdir -p "$dir"
exec 9>"$dir/lock"
flock --nonblock 9 || { echo "pool.sh: an earlier call still holds $dir/lock" >&2; exit 0; }

# If either question fails, the script ends here and leaves the pool as it is.
kind=(--device "$device" --class "${RINGLEADER_POOL_CLASS:-}" "${labels[@]}")
[[ " ${flags[*]} " =~ \ --(allow|only)-programs(=true)?\  ]] || kind+=(--no-programs)
wanted=$(ringleader worker wanted "${kind[@]}")
jobs=$(squeue --all --noheader --user "$UID" --name "$name" --states PENDING,CONFIGURING,RUNNING,SUSPENDED --sort=-i --format '%i %T')
have=$(grep -c . <<<"$jobs" || true)
goal=$((wanted < max ? wanted : max))

[ "$device" = cpu ] || [[ " $*" =~ \ (--gpus|--gres|-G) ]] || set -- --gpus-per-task=1 "$@"
for (( ; have < goal; have++)); do
  # The limits differ, so that workers that began together do not expire together.
  id=$(sbatch --parsable --time $((minutes - RANDOM % (minutes / 4))) --signal=TERM@120 --output=worker-%j.log "$@" \
    --job-name "$name" --ntasks=1 --no-requeue --export=ALL --chdir "$dir" "$(realpath "$0")" run-worker)
  echo "$name: submitted $id ($wanted wanted)"
done

# Running workers leave by themselves. --state spares a job that has just started.
while read -r id state && ((have > goal)); do
  [ "$state" = PENDING ] || continue
  scancel --state=PENDING "$id"
  have=$((have - 1))
  echo "$name: cancelled $id ($wanted wanted)"
done <<<"$jobs"

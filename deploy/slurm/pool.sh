#!/bin/bash
# Keeps as many preemptible workers in Slurm as the jobs of a standing cluster can use. Run it every
# minute, from cron. The flags are passed to sbatch, and each Slurm job runs one worker:
#
#   deploy/slurm/pool.sh --qos=preemptible --cpus-per-task=8 --mem=64G
#
# RINGLEADER_COORDINATORS   addresses of the coordinators (required)
# RINGLEADER_TOKEN_FILE     file with a viewer's token (required)
# RINGLEADER_WORKER_KEY     file with the worker key, readable on all nodes (required)
# RINGLEADER_POOL           name of the pool; its workers have the label pool=NAME (slurm)
# RINGLEADER_POOL_ID        label pool-id, which tells pools of one name apart (generated)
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
  trap 'echo $? >"worker-$SLURM_JOB_ID.exit"' EXIT
  scratch=${RINGLEADER_SCRATCH:-/var/tmp}/$name-$UID
  mkdir -p "$scratch"
  [[ -O $scratch && ! -L $scratch ]] || refuse RINGLEADER_SCRATCH "a folder in which $scratch is yours"
  trap 'echo $? >"worker-$SLURM_JOB_ID.exit"; rm -rf "${scratch:?}/$SLURM_JOB_ID"' EXIT
  trap : TERM # the job must last until the worker has saved its state
  # srun does not take --cpus-per-task from sbatch.
  [ -z "${SLURM_CPUS_PER_TASK:-}" ] || export SRUN_CPUS_PER_TASK=$SLURM_CPUS_PER_TASK
  # Two sites can have jobs with the same number.
  srun ringleader worker --id "$pool-$SLURM_JOB_ID-${RINGLEADER_POOL_ID:0:10}" --device "${device/cuda/cuda:0}" "${labels[@]}" \
    --label "pool-id=$RINGLEADER_POOL_ID" --exit-when-idle "$idle" --dir "$scratch/$SLURM_JOB_ID" --cache "$scratch/cache" \
    --token-file "$RINGLEADER_WORKER_KEY" --sandbox-hide "$RINGLEADER_TOKEN_FILE" --sandbox-hide "$PWD" "${flags[@]}"
}
if [ "${1:-}" = run-worker ]; then
  run_worker
  exit
fi

[[ $pool =~ ^[a-z0-9][a-z0-9-]*$ ]] || refuse RINGLEADER_POOL "lower-case letters, digits and hyphens"
[[ ${RINGLEADER_POOL_ID:-a} =~ ^[a-z0-9][a-z0-9-]{0,62}$ ]] || refuse RINGLEADER_POOL_ID "up to 63 lower-case letters, digits and hyphens"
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

# Some flags of sbatch decide where the jobs are, how many there are, and whether they have a GPU.
clusters=${SBATCH_CLUSTERS:-${SLURM_CLUSTERS:-}}
has_gpu=no
arguments=("$@")
for i in "${!arguments[@]}"; do
  flag=${arguments[i]}
  case $flag in
    --*=*) ;;
    --* | -?) flag+="=${arguments[i + 1]:-}" ;;
    -*) flag=${flag:0:2}=${flag:2} ;;
  esac
  case $flag in
    -M=* | --cluster=* | --clusters=*) clusters=${flag#*=} ;;
    -G=* | --gpus=* | --gpus-per-*) has_gpu=yes ;;
    --gres=* | --tres-per-task=*) [[ ! $flag =~ [=,](gres[:/])?(gpu|shard|mps)([:=,]|$) ]] || has_gpu=yes ;;
    -a=* | --ar=* | --arr*) echo "pool.sh: warning: with $flag, each submission starts several workers, so the pool can exceed its maximum" >&2 ;;
  esac
done
[ "$device" = cpu ] || [ $has_gpu = yes ] || set -- --gpus-per-task=1 "$@"
# These defaults would multiply the pool's jobs, or hide some of them.
unset SBATCH_ARRAY_INX "${!SQUEUE_@}" "${!SCANCEL_@}"

dir=${RINGLEADER_POOL_DIR:-$HOME/ringleader-pool}/$pool
mkdir -p "$dir/submitted"
exec 9>"$dir/lock"
flock --nonblock 9 || { echo "pool.sh: an earlier call still holds $dir/lock" >&2; exit 0; }

# derive_id prints the pool's id. Sites may agree in all names and paths, so the id comes from a
# random file. One folder can serve pools on several clusters, so it also depends on the clusters.
derive_id() {
  [ -s "$dir/seed" ] || od -An -N16 -tx1 /dev/urandom >"$dir/seed" || return
  { cat "$dir/seed"; tr , '\n' <<<"$clusters" | LC_ALL=C sort; } | sha256sum | cut -c1-10
}
RINGLEADER_POOL_ID=${RINGLEADER_POOL_ID:-$(derive_id)}
export RINGLEADER_POOL_ID # for run_worker

# on_cluster NAME COMMAND...: runs a command of Slurm. The name "-" is the default cluster.
on_cluster() {
  if [ "$1" = - ]; then "${@:2}"; else SLURM_CLUSTERS=$1 "${@:2}"; fi
}

# list_jobs prints "CLUSTER ID STATE REASON" for each job of the pool, the newest first.
list_jobs() {
  local cluster names=${clusters:--}
  for cluster in ${names//,/ }; do
    on_cluster "$cluster" squeue --all --noheader --user "$UID" --name "$name" \
      --states PENDING,CONFIGURING,RUNNING,SUSPENDED,COMPLETING --sort=-i --format '%i %T %r' |
      awk -v cluster="$cluster" '/^[0-9]/ { print cluster, $0 }' || return
  done
}

# report_exit ID: says how a worker has ended, unless it has succeeded. The job writes its own exit
# code, because sacct needs an accounting database.
report_exit() {
  local log=$dir/worker-$1.log code last_line
  code=$(cat "$dir/worker-$1.exit" 2>/dev/null || true)
  last_line=$(tail -n 20 "$log" 2>/dev/null | grep -v '^srun: error: .*: task 0' | tail -n 1 | tr -d '[:cntrl:]' || true)
  case $code in
    0) ;;
    '') echo "$name: worker $1 was killed, cancelled or failed to start; see sacct -j $1${last_line:+ and $log: ${last_line:0:500}}" ;;
    *) echo "$name: worker $1 failed with exit code $code${last_line:+; $log ends with: ${last_line:0:500}}" ;;
  esac
  rm -f "$dir/submitted/$1" "$dir/worker-$1.exit"
}

# If squeue or the question for the demand fails, the script ends and leaves the pool as it is.
jobs=$(list_jobs)
while read -r id; do
  grep -q "^[^ ]* $id " <<<"$jobs" || report_exit "$id"
done < <(ls "$dir/submitted")
sed -n 's/^[^ ]* [^ ]* PENDING //p' <<<"$jobs" | sort | uniq -c | while read -r count reason; do
  case $reason in
    PartitionTimeLimit | *MaxWall*) reason+="; they will never start: lower RINGLEADER_POOL_MINUTES or --time, and cancel them" ;;
  esac
  echo "$name: $count pending: $reason"
done

kind=(--device "$device" --max "$max" --class "${RINGLEADER_POOL_CLASS:-}" "${labels[@]}" "--label=pool-id=$RINGLEADER_POOL_ID")
[[ " ${flags[*]} " =~ \ --(allow|only)-programs(=true)?\  ]] || kind+=(--no-programs)
wanted=$(ringleader worker wanted "${kind[@]}")
have=$(awk 'NF && $3 != "COMPLETING"' <<<"$jobs" | wc -l)
goal=$((wanted < max ? wanted : max))

for (( ; have < goal; have++)); do
  # The limits differ, so that workers that began together do not expire together.
  id=$(sbatch --parsable --time $((minutes - RANDOM % (minutes / 4))) --signal=TERM@120 --output=worker-%j.log "$@" \
    --job-name "$name" --ntasks=1 --no-requeue --export=ALL --chdir "$dir" "$(realpath "$0")" run-worker)
  touch "$dir/submitted/${id%%;*}"
  echo "$name: submitted $id ($wanted wanted)"
done

# Running workers leave by themselves. --state spares a job that has just started.
while read -r cluster id state _ && ((have > goal)); do
  [ "$state" = PENDING ] || continue
  [ "$cluster" != all ] || continue # another cluster may have a different job with this id
  on_cluster "$cluster" scancel --state=PENDING "$id"
  rm -f "$dir/submitted/$id"
  have=$((have - 1))
  echo "$name: cancelled $id ($wanted wanted)"
done <<<"$jobs"

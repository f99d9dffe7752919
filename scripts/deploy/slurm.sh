#!/usr/bin/env bash
# Runs Slurm on this machine with one node of 8 CPUs, and the batch script in DIR/workspace: the first run of a job nears its time
# limit, and Slurm requeues the second. Then programs train, with $PYTHON and the wheels in $INDEX.
# Called by test.sh in a network namespace of its own. With "pool" after DIR, it tests only pool.sh.
set -euo pipefail
dir=$1 work=$1/workspace
export PATH=$dir/bin:$PATH

die() { echo "slurm: $*; logs are in $dir" >&2; exit 1; }

ip link set lo up
ip addr add 192.0.2.1/32 dev lo # without an address beyond loopback, the resolver answers nothing
hostname slurm-test
# Only this mount namespace sees the changed file.
{ cat /etc/hosts; echo "127.0.0.1 slurm-test"; } >"$dir/hosts"
mount --bind "$dir/hosts" /etc/hosts
mkdir -p "$dir"/{state,spool} /run/munge /var/log/munge /var/lib/munge
chown munge: /run/munge /var/log/munge /var/lib/munge
# Slurm's default tracking signals only the first process of each task. Without systemd it needs the freezer of cgroup v1.
if [ -w /sys/fs/cgroup/freezer/cgroup.procs ]; then tracking=${PROCTRACK:-cgroup}; else tracking=linuxproc; fi
echo CgroupPlugin=cgroup/v1 >"$dir/cgroup.conf"
echo "Slurm tracks processes with proctrack/$tracking"
cat >"$dir/slurm.conf" <<CONF
ClusterName=test
SlurmctldHost=slurm-test(127.0.0.1)
AuthType=auth/munge
AuthInfo=cred_expire=5
KillWait=10
SlurmUser=root
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/spool
SlurmctldPidFile=$dir/slurmctld.pid
SlurmdPidFile=$dir/slurmd.pid
SlurmctldLogFile=$dir/slurmctld.log
SlurmdLogFile=$dir/slurmd.log
ProctrackType=proctrack/$tracking
TaskPlugin=task/none
JobAcctGatherType=jobacct_gather/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
ReturnToService=2
MpiDefault=none
GresTypes=gpu
NodeName=slurm-test NodeAddr=127.0.0.1 Gres=gpu:2 CPUs=8 RealMemory=8000 State=UNKNOWN
PartitionName=all Nodes=ALL Default=YES MaxTime=INFINITE State=UP PriorityTier=2
PartitionName=borrowed Nodes=ALL MaxTime=INFINITE State=UP PriorityTier=1 GraceTime=30
PartitionName=short Nodes=ALL MaxTime=5 State=UP PriorityTier=1
PreemptType=preempt/partition_prio
PreemptMode=CANCEL
CONF
# Two files stand for GPUs: Slurm hands them out. Only the emulated driver in DIR/gpu computes.
for i in 0 1; do mknod "$dir/gpu$i" c 1 3; done
echo "Name=gpu File=$dir/gpu[0-1] Flags=nvidia_gpu_env" >"$dir/gres.conf"
export SLURM_CONF=$dir/slurm.conf
[ -s /etc/munge/munge.key ] || mungekey --create --keyfile /etc/munge/munge.key
chown munge: /etc/munge/munge.key
setpriv --reuid munge --regid munge --clear-groups munged --socket=/run/munge/munge.socket.2
slurmctld
slurmd
stop() { kill "$(cat "$dir/slurmd.pid")" "$(cat "$dir/slurmctld.pid")" "$(cat /run/munge/munged.pid)" 2>/dev/null || true; }
trap stop EXIT

# until_is WORD COMMAND...: waits until a command prints a word.
until_is() {
  local word=$1 i
  shift
  for i in $(seq 300); do
    "$@" 2>/dev/null | grep -q "$word" && return
    sleep .5
  done
  die "$* does not print $word"
}
until_is idle sinfo --noheader --format %t

cd "$work"
# shellcheck source=scripts/deploy/slurm-pool.sh
(. "$(dirname "$0")/slurm-pool.sh")
[ "${2:-}" != pool ] || exit 0

export RINGLEADER_HEAD=127.0.0.1
id=$(sbatch --parsable --ntasks=3 ringleader.sbatch)
until_is step ringleader checkpoint list run/store
scancel --batch --signal=TERM "$id" # as Slurm does before the time limit: the script requeues itself
until_is Restarts=1 scontrol show job "$id"
until_is RUNNING scontrol show job "$id"
scontrol requeue "$id"
until_is Restarts=2 scontrol show job "$id"
until_is COMPLETED scontrol show job "$id"
ringleader checkpoint digest run/store >"$dir/digest"
ringleader local --job job.yaml --dir "$dir/undisturbed" --workers 1 >/dev/null 2>&1
ringleader checkpoint digest "$dir/undisturbed" | cmp - "$dir/digest" || die "the requeued job has other bits than an undisturbed one"
ringleader evaluate --checkpoint run/store --data shop

# A program stores its state before the time limit too: it has no other checkpoint until its end.
mv run run-retail
program=(--set how.python="$PYTHON" --set what.epochs=40 --set how.checkpoint.every=0)
export RINGLEADER_WORKER_FLAGS='--program-user root --lanes 2' RINGLEADER_COORDINATORS=127.0.0.1:7600 RINGLEADER_TOKEN_FILE=run/token
id=$(sbatch --parsable --ntasks=2 ringleader.sbatch regression.yaml "${program[@]}")
until_is '"step_s"' ringleader job show ringleader --json
[ -s "/var/tmp/ringleader-job-$id/0/id" ] || die "the first task has no --dir in /var/tmp/ringleader-job-$id"
scancel --batch --signal=TERM "$id"
until_is Restarts=1 scontrol show job "$id"
ringleader checkpoint list run/store || die "the workers have not stored the program's state"
until_is COMPLETED scontrol show job "$id"
ringleader local --job regression.yaml "${program[@]}" --dir "$dir/program" --workers 1 >/dev/null 2>&1
cmp <(ringleader checkpoint digest run/store) <(ringleader checkpoint digest "$dir/program") || die "the program has other bits than an undisturbed run"

# A fork is interrupted three times: at its time limit, by a requeue, and by SIGKILL. Each attempt has a new coordinator and new
# workers, and starts at the step that the one before has stored. No checkpoint is due, so the signals alone store the steps.
mv run run-source
fork=(regression.yaml "${program[@]}" --resume "$dir/program" --fork --set what.epochs=200)
read_step() { ringleader checkpoint show "$1" | awk '$1 == "step" {print $2}'; }
starts=("$(read_step "$dir/program")")
id=$(sbatch --parsable --ntasks=2 --output=fork.log ringleader.sbatch "${fork[@]}")
for interrupt in 'scancel --batch --signal=TERM' 'scontrol requeue'; do
  until_is '"step_s"' ringleader job show ringleader --json
  $interrupt "$id"
  until_is JobState=PENDING scontrol show job "$id"
  starts+=("$(read_step run/store)")
  [ "${starts[-1]}" -gt "${starts[-2]}" ] || die "the fork has stored no step after $interrupt"
done
until_is '"step_s"' ringleader job show ringleader --json
# shellcheck disable=SC2046 # one word for each process
kill -KILL $(scontrol listpids "$id" | awk 'NR > 1 && $1 > 1 {print $1}') || true # some end with their parents
until_is 'JobState=\(FAILED\|CANCELLED\)' scontrol show job "$id"
starts+=("$(read_step run/store)")
rm -rf run/coordinator-* "/var/tmp/ringleader-job-$id"
id=$(sbatch --parsable --ntasks=1 --output=fork.log ringleader.sbatch "${fork[@]}")
until_is COMPLETED scontrol show job "$id"
began=$(grep -o 'started at step [0-9]*' fork.log | cut -d' ' -f4 | uniq | xargs)
[ "$began" = "$(printf '%s\n' "${starts[@]}" | uniq | xargs)" ] || die "the fork's attempts began at the steps $began, and the store had ${starts[*]}"
ringleader local "${fork[@]}" --dir "$dir/fork" >/dev/null 2>&1
cmp <(ringleader checkpoint digest run/store) <(ringleader checkpoint digest "$dir/fork") || die "the fork has other bits than an undisturbed one"
echo "the fork's attempts began at the stored steps ${starts[*]}, and it ends with the undisturbed digest"

# scancel signals `local`, and with proctrack/linuxproc all its processes. The same command again makes no step twice.
command=(ringleader local regression.yaml "${program[@]}" --dir "$dir/cancelled" --workers 2)
id=$(sbatch --parsable --cpus-per-task=2 --wrap "exec ${command[*]@Q}")
until_is 20 grep -s '^20,' "$dir/cancelled/loss.csv"
scancel "$id"
until_is JobState=CANCELLED scontrol show job "$id"
[ "$(cat "$dir/cancelled/state")" = cancelled ] || die "local is $(cat "$dir/cancelled/state") after scancel"
made=$(tail -n 1 "$dir/cancelled/loss.csv" | cut -d, -f1)
stored=$(ringleader checkpoint show "$dir/cancelled" | awk '$1 == "step" {print $2}')
[ "$stored" -ge "$made" ] || die "local has made $made steps before scancel, and stored $stored"
id=$(sbatch --parsable --cpus-per-task=2 --wrap "exec ${command[*]@Q}")
until_is COMPLETED scontrol show job "$id"
[ -z "$(cut -d, -f1 "$dir/cancelled/loss.csv" | sort | uniq -d)" ] || die "the same command has made steps again"
cmp <(ringleader checkpoint digest "$dir/cancelled") <(ringleader checkpoint digest "$dir/program") || die "the cancelled run has other bits than an undisturbed one"
echo "scancel of local after step $made: step $stored is stored, and the same command ends with the undisturbed digest"

# A project gets its environment, and cannot read the cluster's key. The second batch job resumes from the checkpoint of the first.
mv run run-program
"$PYTHON" -m http.server --bind 127.0.0.1 --directory "$INDEX" 8000 2>"$dir/index.log" &
for _ in first second; do
  # The index has wheels only for Debian's own Python.
  id=$(UV_DEFAULT_INDEX=http://127.0.0.1:8000 PATH=/usr/bin:$PATH:${PYTHON%/*} \
    sbatch --parsable --ntasks=2 ringleader.sbatch project/job.yaml --set what.program.config.key="$work/run/token")
  until_is COMPLETED scontrol show job "$id"
done
grep -q 'from checkpoint' "ringleader-$id.log" || die "the second batch job has not resumed the project"
[ ! -e "/var/tmp/ringleader-job-$id" ] || die "the workers have left their files in /var/tmp/ringleader-job-$id"

# PinnerFormer trains on two GPUs.
mv run run-project
id=$(LD_LIBRARY_PATH=$dir/gpu RINGLEADER_DEVICE=cuda sbatch --parsable --ntasks=2 --gpus-per-task=1 ringleader.sbatch "$dir/gpu/gpu-job.yaml" --set what.data="$dir/gpu/data")
until_is COMPLETED scontrol show job "$id"
ringleader checkpoint digest run/store >"$dir/gpu-digest"

# Each task takes one GPU, whether it sees both or only its own. The job waits for a third worker.
mv run run-gpu
list_devices() { ringleader worker list | grep -o 'cuda:[0-9]' | sort | paste -sd ' '; }
for case in '--gres=gpu:2 cuda:0 cuda:1' '--gpus-per-task=1 cuda:0 cuda:0'; do
  id=$(RINGLEADER_DEVICE=cuda sbatch --parsable --ntasks=2 "${case%% *}" ringleader.sbatch regression.yaml "${program[@]}" --set how.workers.min=3)
  until_is "${case#* }" list_devices
  scancel "$id"
  until_is CANCELLED scontrol show job "$id"
done

# A wrong job file ends the batch job at once.
id=$(sbatch --parsable --ntasks=2 ringleader.sbatch missing.yaml)
until_is FAILED scontrol show job "$id"

#!/bin/sh
# Tests the kernels of the ringleader on the PATH. Without a driver it must say so. On the emulated
# GPU it must train gpu-job.yaml to one digest, alone and through a kill. Prints that digest.
#
#   gpu.sh EMULATION DATA
set -eu
emulation=$1 data=$2 job=$(dirname "$0")/gpu-job.yaml work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
die() { echo "gpu.sh: $*" >&2; exit 1; }

ringleader devices | grep -q 'no NVIDIA driver' || die "without a driver, the devices are: $(ringleader devices)"
export LD_LIBRARY_PATH="$emulation"
ringleader local "$job" --set what.data="$data" --dir "$work/alone" --workers 1 >&2
ringleader local "$job" --set what.data="$data" --dir "$work/killed" --workers 2 --fault kill:worker:1@3 >&2
ringleader checkpoint show "$work/killed" | grep -q cuda/sm_90 || die "the job has not trained on the GPU"
digest=$(ringleader checkpoint digest "$work/alone")
[ "$(ringleader checkpoint digest "$work/killed")" = "$digest" ] || die "the kill has changed the digest"
echo "$digest"

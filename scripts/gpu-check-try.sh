#!/usr/bin/env bash
# Tests gpu-check from the unpacked archive, on the emulated device and without PyTorch. It then
# injects faults into the device, which gpu-check must report.
#
#   gpu-check-try.sh ARCHIVE EMULATION
set -euo pipefail
archive=$(realpath "$1") emulation=$(realpath "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
die() { echo "gpu-check-try.sh: $*" >&2; exit 1; }

tar -C "$work" -xzf "$archive"
export LD_LIBRARY_PATH=$emulation
cd "$work"

# check NAME STATUS SETTINGS FLAG...: runs gpu-check on a device with these settings, and wants the
# exit status. The limit is high, because the machine may be busy with other tests.
check() {
  local want=$2 status=0
  name=$1
  RINGLEADER_EMULATION=$3 gpu-check/gpu-check --small --python none --limit 300 --out "$name" "${@:4}" >"$name.out" 2>&1 || status=$?
  [ $status = "$want" ] || die "$name: exit status $status, want $want: $(cat "$name.out")"
}

# want VERDICT TEXT STAGE...: looks for the verdict in both reports of the last check.
want() {
  local stage
  for stage in "${@:3}"; do
    grep -q "\"stage\": \"$stage\", \"verdict\": \"$1\"" "$name/summary.json" ||
      die "$name: want $1 for stage $stage: $(cat "$name/summary.json")"
    grep -q "^| $stage | $1 |.*$2" "$name"/figures.* ||
      die "$name: want $1 for stage $stage, with '$2': $(cat "$name"/figures.*)"
  done
}

check good 0 devices=3 --all
want pass '' device conformance repeat train step loss
want pass 'through a kill with 3 workers on 3' job
want pass 'ms on 1, .* ms on 3' timing
want skip 'needs PyTorch' torch fused programs race
grep -q '^| Ringleader | 1.00 | 1.00 |' good/figures.* || die "no figures: $(cat good/figures.*)"
[[ $(tail -n 1 good.out) == *'skipped: torch'* ]] || die "the last line hides a skipped stage: $(cat good.out)"

check lost 1 fail=40 --only conformance,loss
want fail '' conformance loss

check unstable 1 results=unstable --skip conformance
want fail 'again: state digest' job
want skip 'not reached' torch timing

check unstable-rounds 1 results=unstable --only loss --rounds 2
want fail 'the rounds in bfloat16' loss

check not-learning 1 kernels=skipped --only job
want fail 'want it to fall' job

check declined 1 products=declined --only job
want fail 'cuBLASLt declined matrix products count=' job

check exclusive 0 "mode=exclusive,shared=$PWD" --only job,repeat
want pass 'admits one process' job repeat

check old 1 capability=7.0
want fail 'compute capability 7.0' device

check turing 0 capability=7.5 --all
want pass 'bfloat16 is not applicable' conformance job timing step loss
want pass '' device repeat train

# The job of full size must fit into 6.4 GB, which leaves two workers 0.6 GB each for their contexts.
# Kernels that compute nothing allocate as usual.
gpu-check/ringleader job init --device cuda >full.yaml
RINGLEADER_EMULATION=capability=7.5,kernels=skipped,memory=6100 gpu-check/ringleader local full.yaml --dir full --workers 1 \
  --set=what.{data=gpu-check/data,precision=float32,steps=2} --set=how.deadlines.{hang,assemble}=5m \
  --set "what.users_per_shard=$(sed -n 's/^turing_users=\([0-9]*\).*/\1/p' gpu-check/gpu-check)" >full.out 2>&1 ||
  die "two workers do not fit on a T4: $(cat full.out)"

unset LD_LIBRARY_PATH
if [[ $(gpu-check/ringleader devices) != *'no NVIDIA driver'* ]] || [ -e /usr/local/nvidia ] || [ -e /usr/local/cuda/compat ]; then
  echo "gpu-check-try.sh: passed, but this machine has a driver, so the search for one was not tested"
  exit
fi
check driverless 1 '' --all
want fail 'no NVIDIA driver' device
[ "$(wc -l <driverless.out)" = 1 ] || die "without a driver, want one message: $(cat driverless.out)"

# Some container runtimes mount the driver here without telling the loader.
if ! unshare --map-root-user --mount true; then
  echo "gpu-check-try.sh: passed, but a container's driver was not tested, which needs user namespaces"
  exit
fi
install -D "$emulation/libcuda.so.1" local/nvidia/lib64/libcuda.so.1
unshare --map-root-user --mount sh -c 'mount --bind local /usr/local && gpu-check/gpu-check --only device --python none --out container' >container.out 2>&1 ||
  die "a container's driver is not found: $(cat container.out)"
echo "gpu-check-try.sh: all good"

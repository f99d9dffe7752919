#!/usr/bin/env bash
# Tests the build for arm64 under qemu-user. qemu keeps this machine's order of memory accesses, so
# it cannot show a missing barrier.
#
#   test-arm64.sh NATIVE ARM64 [fusion] [jobs] [program] [units]       the two binaries; default: all parts
#
# Workers are processes of their own, so the kernel must know qemu. The script registers it only in
# a user namespace, which needs Linux 6.7.
set -euo pipefail
native=$(realpath "$1") arm=$(realpath "$2")
shift 2
cd "$(dirname "$0")/.."
scripts/deps.sh qemu-aarch64=qemu-user
toolchain=$(scripts/toolchain/arm64.sh)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
die() { echo "test-arm64.sh: $*" >&2; exit 1; }

# emulate COMMAND... runs a command that may start programs for arm64.
emulate() {
  local root=$toolchain/root libraries=$toolchain/root/usr/lib/aarch64-linux-gnu
  # Programs get only some variables of their worker, so the settings are qemu's arguments.
  cat >"$work/qemu" <<SH
#!/bin/sh
file=\$1 name=\$2
shift 2
exec $(command -v qemu-aarch64) -cpu neoverse-n1 -L "$root" -E "LD_LIBRARY_PATH=$libraries/blas:$libraries/lapack" -0 "\$name" "\$file" "\$@"
SH
  chmod +x "$work/qemu"
  # An ELF file has its machine at byte 18. With the flag P, a process keeps its name.
  # shellcheck disable=SC2016 # for the inner shell
  unshare --map-root-user --mount bash -ec '
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
    echo ":arm64:M:18:\xb7\x00::$0:P" >/proc/sys/fs/binfmt_misc/register
    exec "$@"' "$work/qemu" "$@"
}

# list_fused FILE prints the functions that have a fused multiply-add.
list_fused() {
  aarch64-linux-gnu-objdump -d --no-show-raw-insn "$@" |
    awk '/>:$/ { name = substr($2, 2); sub(/>:$/, "", name) } $2 ~ /^f(n?m(add|sub)|c?ml[as])$/ { print name }' | sort -u
}

# Go fuses x*y + z on arm64 unless the product is converted, and the result then differs from amd64's.
test_fusion() {
  list_fused "$arm" >"$work/all"
  sed -n 's,^github.com/ringleader-dev/ringleader[/.],,p' "$work/all" >"$work/go"
  [ -s "$work/go" ] || die "found no fused instruction at all, although the score has some"
  ! grep -vEf <(grep -v '^#' scripts/fused-on-arm64.txt) "$work/go" ||
    die "these functions fuse a multiply-add: write float64(x*y) + z, or see scripts/fused-on-arm64.txt"
  CC=$toolchain/gcc scripts/words-library.sh "$work"
  [ -z "$(list_fused "$work"/words-*.so)" ] || die "words.c has a fused multiply-add"
  ! grep -E '^cpu_|_plain(\.|$)' "$work/all" || die "these kernels fuse a multiply-add"
}

# check_job NAME ARGUMENT... trains a job on one worker, on two, and through a kill.
check_job() {
  local run=$work/$1 digest other
  local train=(emulate "$arm" local "${@:2}" --lanes 1 --set what.steps=8 --set how.deadlines.hang=5m --set how.deadlines.assemble=5m)
  "${train[@]}" --dir "$run-one" --workers 1
  "${train[@]}" --dir "$run-two" --workers 2
  "${train[@]}" --dir "$run-killed" --workers 2 --fault kill:worker:1@3
  digest=$(emulate "$arm" checkpoint digest "$run-one")
  for other in "$run"-{one,two,killed}; do
    [ "$("$native" checkpoint digest "$other")" = "$digest" ] || die "${other##*/} does not end with the digest $digest"
  done
  [[ $("$native" checkpoint show "$run-killed") == *cpu/arm64/neon/* ]] || die "$1 has not trained on arm64"
  echo "$1: the digest is $digest on one worker, on two and through a kill, and amd64 reads the checkpoints"
}

test_jobs() {
  [[ $(emulate "$arm" devices) == *'no NVIDIA driver'* ]] || die "the missing driver is not reported"
  [[ $(emulate "$arm" worker --isa avx2 --dir "$work/worker" --token-file <("$native" token new) 2>&1) == *'want empty on arm64'* ]] ||
    die "--isa avx2 is not refused"
  emulate "$arm" data import examples/data/complete-journey/purchases.parquet --out "$work/data" \
    --user household_id --item product_id --time unix_s --where 'household_id <= 40 and product_id % 20 = 0'
  local job=(scripts/deploy/gpu-job.yaml --set how.device=cpu --set what.precision=float32 --set "what.data=$work/data") ledger
  check_job pinnerformer "${job[@]}"
  "$native" local "${job[@]}" --dir "$work/native"
  ledger=$("$native" checkpoint show --json "$work/native" | grep -E '"(ledger|users|tokens)"')
  [ "$("$native" checkpoint show --json "$work/pinnerformer-one" | grep -E '"(ledger|users|tokens)"')" = "$ledger" ] ||
    die "amd64 trains on other examples than arm64"
}

test_program() {
  check_job program examples/programs/regression.yaml --set what.epochs=0 --set "how.python=$toolchain/root/usr/bin/python3"
}

# These tests compare sums, updates and random numbers with definitions and recorded bits.
test_units() {
  local run=(emulate scripts/toolchain/go.sh "$toolchain" test -vet=off -short -count=1 -timeout 1h)
  "${run[@]}" ./allreduce/exact ./worker/training ./internal/counter ./internal/ieee ./internal/vectoradd ./allreduce/internal/pack24 ./recommender/model/internal/likeness
  "${run[@]}" -run 'TestOpen|TestDevice/^(MatMul|BFloat16Rounding|Fixed|Blocks|SumWords|AddWords|SquaredNorm|Hash|AdamW|Momentum|NaN|Frozen)$' ./worker/device/cpu
}

[ $# -gt 0 ] || set -- fusion jobs program units
for part; do
  declare -F "test_$part" >/dev/null || die "part $part: allowed: fusion, jobs, program, units"
  "test_$part"
done
echo "test-arm64.sh: passed: $*"

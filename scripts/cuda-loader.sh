#!/usr/bin/env bash
# Builds a static libcuda.a, which binaries link instead of NVIDIA's driver. Each function of the
# driver API forwards to worker/device/cuda/loader/loader.h, so a binary starts without a driver. The
# directory also gets the headers of worker/device/cuda/include.
#
#   cuda-loader.sh TOOLKIT DIRECTORY
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lock.sh
cd worker/device/cuda
toolkit=$1 directory=$2
lock "$directory"
[ ! -e "$directory/libcuda.a" ] || exit 0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
compile() { ${CC:-gcc} -O2 -Wall -Werror -Wno-deprecated-declarations -Iinclude -Iloader -I"$toolkit/include" "$@"; }

# gcc lists the prototypes with the names that the driver exports, such as
#   /* cuda.h:1:NC */ extern CUresult cuMemAlloc_v2 (CUdeviceptr *, size_t);
echo '#include <cuda.h>' | compile -xc -fsyntax-only -aux-info "$work/prototypes" -
{
  echo '#include "loader.h"'
  sed -nE 's/.* extern CUresult (cu\w+) \((.*)\);$/\1, \2/p' "$work/prototypes" | sort -u |
    awk -F ', ' '$1 != "cuInit" {
      parameters = arguments = ""
      for (i = 2; i <= NF && $i != "void"; i++) {
        parameters = parameters (i > 2 ? ", " : "") $i " a" i
        arguments = arguments (i > 2 ? ", " : "") "a" i
      }
      printf "FORWARD(%s, (%s), (%s))\n", $1, parameters ? parameters : "void", arguments
    }'
} >"$work/loader.c"
compile -fPIC -fvisibility=hidden -fstack-protector-strong -c "$work/loader.c" -o "$work/loader.o"
"$(${CC:-gcc} -print-prog-name=ar)" rcsD "$work/libcuda.a" "$work/loader.o"
install -D -m 644 include/* -t "$directory"
install -m 644 "$work/libcuda.a" "$directory/libcuda.a.$$"
mv "$directory/libcuda.a.$$" "$directory/libcuda.a"

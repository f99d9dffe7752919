#!/usr/bin/env bash
# Runs a Go command with a toolchain (see provide.sh), and changes nothing in the checkout. With an
# empty TOOLCHAIN, it runs Go as it is. The tag cuda needs `make cuda-kernels` first, where nvcc uses
# this machine's compiler, so that all builds have the same kernels.
#
#   go.sh TOOLCHAIN build|test ARGUMENT...
set -euo pipefail
toolchain=$1 verb=$2
shift 2
cd "$(dirname "$0")/../.."
[ -n "$toolchain" ] || exec go "$verb" "$@"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

toolkit=$(scripts/cuda-toolkit.sh)
inputs=$(cat worker/device/cuda/{include,loader}/* scripts/{cuda-loader.sh,toolchain/toolchain-gcc} "$toolkit/include/cuda.h" | sha256sum | cut -c1-8)
api=$toolchain/api-$inputs
CC=$toolchain/gcc scripts/cuda-loader.sh "$toolkit" "$api"

# The overlay makes Go embed this toolchain's library for programs, and hides the checkout's.
CC=$toolchain/gcc scripts/words-library.sh "$work"
python3 - "$PWD/program/python/ringleader_lane/step" "$work"/words-*.so >"$work/overlay.json" <<'PYTHON'
import json, pathlib, sys
folder, library = map(pathlib.Path, sys.argv[1:])
replace = {str(other): "" for other in folder.glob("words-*.so")}
replace[str(folder / library.name)] = str(library)
json.dump({"Replace": replace}, sys.stdout)
PYTHON

case $("$toolchain/gcc" -dumpmachine) in
  aarch64-*) export GOARCH=arm64 ;;
  *) export GOARCH=amd64 ;;
esac
export RINGLEADER_TOOLCHAIN=$toolchain RINGLEADER_TOOLKIT=$toolkit RINGLEADER_DRIVER_API=$api
export PATH=$PWD/scripts/toolchain:$PATH CC=toolchain-gcc CGO_LDFLAGS=-ldl
# Go's cache does not notice other headers or libraries, but it notices this unused macro.
export CGO_CFLAGS="-O2 -DTOOLCHAIN=${toolchain##*/}-$inputs"
go "$verb" -overlay "$work/overlay.json" "$@"

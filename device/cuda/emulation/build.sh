#!/usr/bin/env bash
# Builds the emulated device into a folder: libcuda.so.1, with the kernels of ../kernels, libcublasLt.so.13 and libplanted.so.
#
#   build.sh TOOLKIT FOLDER
#   build.sh TOOLKIT FOLDER LIBRARY.so KERNELS.cu...    only a library of other kernels for the device in FOLDER; paths are absolute
set -euo pipefail
toolkit=$1
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")"
here=$PWD
flags=(-std=c++17 -O2 -fPIC -ffp-contract=off -fno-strict-aliasing -Wall -Wextra -Werror -Wno-unknown-pragmas -I"$here/../include" -I"$toolkit/include" -I"$here")

# library LIBRARY.so KERNELS.cu...: its symbols are hidden, because its kernels may have the names of the device's.
# Its kernels are watched: see watch.h.
watched=('-fsanitize=thread,alignment' --param=tsan-instrument-func-entry-exit=0 -fno-threadsafe-statics -O1)
library() {
  local to=$1 file
  shift
  mkdir -p "$to.parts"
  for file; do ./register.sh "$file" >"$to.parts/$(basename "$file" .cu).cpp"; done
  (cd "$to.parts" && printf '%s\0' ./*.cpp | xargs -0 -P "$(nproc)" -n 1 g++ "${flags[@]}" "${watched[@]}" -fvisibility=hidden -DRINGLEADER_EMULATED -c)
  g++ "${flags[@]}" -fvisibility=hidden -shared watched/hooks.cpp "$to.parts"/*.o -o "$to" -L"$out" -lcuda
  rm -r "$to.parts"
}
[ $# -le 2 ] || { library "${@:3}"; exit; }

# shellcheck source=scripts/lock.sh
. ../../../scripts/lock.sh
lock "$out"

# A fresh clone has new times, so the contents of the files tell whether the folder is current.
sources=$(find . ../kernels ../include ../blaslt -regextype egrep -regex '.*\.(cu|cuh|h|cpp|sh)' | LC_ALL=C sort | xargs cat | sha256sum)
[ "$(cat "$out/sources" 2>/dev/null)" != "$sources" ] || exit 0
rm -f "$out/sources"

shopt -s nullglob
rm -f "$out"/*.o "$out"/*.cpp
for file in ../kernels/*.cu; do ./register.sh "$file" >"$out/kernels-$(basename "$file" .cu).cpp"; done
(cd "$out" && printf '%s\0' "$out"/*.cpp "$here"/*.cpp | xargs -0 -P "$(nproc)" -n 1 g++ "${flags[@]}" -DRINGLEADER_EMULATED -c)
./stubs.sh "$toolkit/include/cuda.h" >"$out/stubs.c"
gcc -O1 -fPIC -c "$out/stubs.c" -o "$out/stubs.o"
g++ -shared -Wl,-soname,libcuda.so.1 -o "$out/libcuda.so.1" "$out"/*.o -ldl -lpthread
ln -sf libcuda.so.1 "$out/libcuda.so"
g++ "${flags[@]}" -shared -Wl,-soname,libcublasLt.so.13 blaslt/blaslt.cpp -o "$out/libcublasLt.so.13" -L"$out" -lcuda
[ ! -e "$toolkit/include/cublasLt.h" ] || g++ -std=c++17 -fsyntax-only -I"$toolkit/include" ../blaslt/header_check.cpp
library "$out/libplanted.so" planted/planted.cu
echo "$sources" >"$out/sources"

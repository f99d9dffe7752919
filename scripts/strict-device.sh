#!/usr/bin/env bash
# Prints a folder that gives a PyTorch for CPUs the strict device (internal/testkit/strictdevice),
# if it is in PYTHONPATH. The folder is built in the cache if necessary, with g++.
#
#   CUDA_VISIBLE_DEVICES=0 PYTHONPATH=$(scripts/strict-device.sh PYTHON) PYTHON train.py
set -euo pipefail
python=$(command -v "${1:?name a Python with PyTorch}")
[[ $python == /* ]] || python=$PWD/$python
cd "$(dirname "$0")/.."

source=internal/testkit/strictdevice
emulation=worker/device/cuda/emulation
# The PTX interpreter computes 32 threads at a time, so it gains much from vector instructions.
interpreter=(-std=c++23 -O2 -fvect-cost-model=dynamic -fvisibility=hidden -ffp-contract=off -fno-math-errno -fno-trapping-math)
if grep -qw avx2 /proc/cpuinfo; then interpreter+=(-mavx2 -mfma -mbmi -mbmi2); fi
# PyPI has the headers and libraries in the package, and conda-forge has them in the prefix.
mapfile -t roots < <("$python" -c 'import importlib.util, os, sys
print(os.path.dirname(importlib.util.find_spec("torch").origin), sys.prefix, sep="\n")')
key=$({ cat $source/native/* $source/python/*.py $emulation/{ptx/*,configuration.h,memory.h} "${roots[0]}/version.py"; realpath "${roots[@]}"; echo "${interpreter[*]}"; } | sha256sum | cut -c1-8)
folder=$(realpath -m .cache)/strict-device-$key

mkdir -p "$folder"
source scripts/lock.sh
lock "$folder"
if [ ! -e "$folder/.complete" ]; then
  paths=()
  for root in "${roots[@]}"; do paths+=(-isystem "$root/include" -L "$root/lib" "-Wl,-rpath,$root/lib"); done
  g++ -std=c++23 -Wall -shared -fPIC "${paths[@]}" $source/native/device.cpp -ltorch_cpu -lc10 -o "$folder/libstrictdevice.so" >&2
  g++ "${interpreter[@]}" -Wall -shared -fPIC -iquote $emulation $source/native/libcuda.cpp $emulation/ptx/*.cpp \
    "$folder/libstrictdevice.so" -Wl,-soname,libcuda.so.1 -o "$folder/libcuda.so.1" >&2
  cp $source/python/*.py "$folder"
  touch "$folder/.complete"
fi
echo "$folder"

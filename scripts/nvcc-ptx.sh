#!/usr/bin/env bash
# Compiles CUDA code to PTX, with the options that all of our kernels share.
#
#   nvcc-ptx.sh TOOLKIT ARGUMENT...
#
# With _GNU_SOURCE, glibc 2.42 and newer declare an rsqrt that conflicts with CUDA's. The host's
# compiler only preprocesses the code, so it may be newer than nvcc knows.
exec "$1/bin/nvcc" -ptx -std=c++17 -O3 -fmad=false -Werror all-warnings \
  -U_GNU_SOURCE -D_DEFAULT_SOURCE -allow-unsupported-compiler "${@:2}"

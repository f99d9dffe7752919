#!/bin/sh
# Runs gcc, but leaves its target's prefix out of --version. go test -asan refuses a compiler that
# calls itself x86_64-conda-linux-gnu-gcc.
[ "$1" = --version ] || exec gcc "$@"
gcc --version | sed '1s/^[^ ]*-gcc /gcc /'

#!/usr/bin/env bash
# Compiles the library with which a program's processes add gradients to words, unless it is
# current. The binary embeds it, so workers need no compiler. Its name has the architecture and a
# hash of the source: Python never loads a library that another build has left.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lock.sh
lock .cache/words
cd program/python/ringleader_lane/step

target=$(${CC:-gcc} -dumpmachine)
library=words-${target%%-*}-$(sha256sum <words.c | cut -c1-16).so
[ ! -e "$library" ] || exit 0
rm -f words-*.so
${CC:-gcc} -std=c11 -O3 -ffp-contract=off -fno-trapping-math -Wall -Wextra -fstack-protector-strong \
  -shared -fPIC -s -Wl,-z,defs,-z,relro,-z,now,-z,noexecstack words.c -o ".$library.$$"
mv ".$library.$$" "$library"

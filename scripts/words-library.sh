#!/usr/bin/env bash
# Compiles the library with which a program's processes add gradients to words, unless it is
# current. The binary embeds it, so workers need no compiler. Its name has the architecture and a
# hash of the source: Python never loads a library that another build has left.
#
#   words-library.sh [DIRECTORY]       by default, the library goes beside its source
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lock.sh
lock .cache/words
source=$PWD/program/python/ringleader_lane/step/words.c
cd "${1:-$(dirname "$source")}"

target=$(${CC:-gcc} -dumpmachine)
library=words-${target%%-*}-$(sha256sum <"$source" | cut -c1-16).so
[ ! -e "$library" ] || exit 0
rm -f "words-${target%%-*}"-*.so
${CC:-gcc} -std=c23 -O3 -ffp-contract=off -fno-trapping-math -Wall -Wextra -fstack-protector-strong \
  -shared -fPIC -s -Wl,-z,defs,-z,relro,-z,now,-z,noexecstack "$source" -o ".$library.$$"
mv ".$library.$$" "$library"

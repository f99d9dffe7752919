#!/usr/bin/env bash
# Tests how the portable toolchain fails, in a copy of the scripts with an empty cache.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$(dirname "$0")/.." "$work/scripts"
cd "$work"
die() { echo "toolchain.sh: $*: $(cat log)" >&2; exit 1; }

mkdir bin
for program in bash cat cut dirname realpath sha256sum uname; do ln -s "$(command -v $program)" bin; done
toolchain=$(PATH=$work/bin scripts/toolchain/portable.sh 2>log)
[ -z "$toolchain" ] || die "without micromamba, the toolchain is $toolchain"
grep -q 'warning: micromamba is missing' log || die "no warning without micromamba"

# The compiler is installed by the time that pip fails.
! PIP_NO_INDEX=1 scripts/toolchain/portable.sh 2>log || die "a failed download has no effect"
grep -q onednn log || die "the wrong step has failed"
[ -z "$(find .cache -mindepth 1 -maxdepth 1 ! -name '*.lock')" ] || die "a failed download has left $(ls .cache)"
echo "the toolchain warns without micromamba, and a failed download leaves nothing"

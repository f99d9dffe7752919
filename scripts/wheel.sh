#!/usr/bin/env bash
# Writes a wheel with the binary, the Python API, and the libraries that a plain Linux lacks. It
# replaces the directory's earlier wheels, so that a pattern finds only one:
#
#   scripts/wheel.sh PROGRAM DIRECTORY [TOOLCHAIN]       prints the wheel's path
#   scripts/wheel.sh --check [TOOLCHAIN]                 only installs or checks what it will need
#
# The libraries come from the toolchain that has built the program, or else from this machine.
set -euo pipefail
scripts=$(dirname "$0")
die() { echo "wheel.sh: $*" >&2; exit 1; }

# find_gpl prints the path of the GPL's text, to which the licence of libgomp refers.
find_gpl() {
  local file places=(/usr/share/common-licenses/GPL-3 /usr/share/licenses/{libgcc/COPYING3,gcc/COPYING3,spdx/GPL-3.0-only.txt})
  for file in "${places[@]}"; do
    [ ! -e "$file" ] || { echo "$file"; return; }
  done
  die "the wheel must include the text of the GPL 3; expected it in one of ${places[*]}"
}

check_system_licences() {
  local package
  for package in 'libdnnl[0-9]*' libgomp1; do
    compgen -G "/usr/share/doc/$package/copyright" >/dev/null ||
      die "/usr/share/doc/$package/copyright is missing, which the wheel must include; install micromamba to build with the portable toolchain"
  done
}

gpl=$(find_gpl)
if [ "$1" = --check ]; then
  "$scripts/deps.sh" git=git strip=binutils
  git -C "$scripts" rev-parse HEAD >/dev/null || die "the wheel takes its date from git; expected a clone of the repository"
  "$scripts/python-venv.sh" "$scripts/wheel-requirements.txt" >/dev/null
  [ -n "${2:-}" ] || check_system_licences
  exit
fi

program=$(realpath "$1") out=$(realpath "$2") toolchain=${3:-}
cd "$(dirname "$0")/.."
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # of all files in the wheel
export SOURCE_DATE_EPOCH
python=$(scripts/python-venv.sh scripts/wheel-requirements.txt)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

repair=(--wheel-dir "$work/repaired")
if [ -n "$toolchain" ]; then
  machine=$("$toolchain/gcc" -dumpmachine | cut -d- -f1)
  RINGLEADER_WHEEL_STRIP=$("$toolchain/gcc" -print-prog-name=strip)
  export RINGLEADER_WHEEL_STRIP RINGLEADER_WHEEL_PLATFORM=linux_$machine
  repair+=(--ldpaths "$toolchain/bundle")
  # With a fixed tag, auditwheel fails if anything needs a newer system.
  [ "$machine" != x86_64 ] || repair+=(--plat manylinux_2_28_x86_64 --only-plat)
fi

RINGLEADER_WHEEL_BINARY=$program "$python" -m hatchling build --target wheel --directory "$work/plain" >&2
PATH=$(dirname "$python"):$PATH "$python" -m auditwheel repair "${repair[@]}" "$work"/plain/*.whl >"$work/log" 2>&1 ||
  { cat "$work/log" >&2; exit 1; }

# The licences of the copied libraries go with them. auditwheel puts a hash into each one's name.
"$python" -m wheel unpack --dest "$work/files" "$work"/repaired/*.whl >/dev/null
licences=$(echo "$work"/files/*/*.dist-info/licenses)
if [ -n "$toolchain" ]; then
  cp "$toolchain"/licences/* "$licences"
else
  for library in "$work"/files/*/ringleader.libs/*; do
    name=$(basename "$library" | sed -E 's/-[0-9a-f]{8}\.so/.so/')
    package=$(dpkg-query --search "/usr/lib/*/$name" | awk -F: 'NR == 1 { print $1 }')
    cp "/usr/share/doc/$package/copyright" "$licences/$package.txt"
  done
fi
cp "$gpl" "$licences/GPL-3.txt"

rm -f "$out"/ringleader-*.whl
"$python" -m wheel pack --dest-dir "$out" "$work"/files/* >/dev/null
echo "$out"/ringleader-*.whl

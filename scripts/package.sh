#!/usr/bin/env bash
# Writes a tarball and a Debian package of the program. Two builds of a commit are equal byte for byte:
#
#   scripts/package.sh PROGRAM VERSION DIRECTORY       prints the paths
set -euo pipefail
program=$(realpath "$1") version=$2 out=$(realpath "$3")
cd "$(dirname "$0")/.."

number=$("$program" version | awk 'NR == 1 { print $2 }')
name=ringleader_${number}_linux_$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D -m 755 "$program" "$work/$name/ringleader"
strip --strip-unneeded "$work/$name/ringleader"
cp -r LICENSE THIRD_PARTY_NOTICES.md deploy "$work/$name/"
chmod -R u=rwX,go=rX "$work/$name"
tar --directory "$work" --sort=name --mtime="@$(git log -1 --format=%ct)" --owner=0 --group=0 --numeric-owner --create "$name" |
  gzip -n >"$out/$name.tar.gz"
echo "$out/$name.tar.gz"
scripts/deb.sh "$program" "$version" "$out"

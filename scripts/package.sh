#!/usr/bin/env bash
# Writes a tarball and a Debian package of the program. Two builds of a commit are equal byte for byte:
#
#   scripts/package.sh PROGRAM VERSION DIRECTORY       prints the paths
#
# For a program that was built for another architecture, a fourth argument names its toolchain. Such
# a program cannot run here, and gets only a tarball.
set -euo pipefail
program=$(realpath "$1") version=$2 out=$(realpath "$3") toolchain=${4:-}
cd "$(dirname "$0")/.."

# The version as `ringleader version` prints it.
number=$(<cmd/ringleader/VERSION)
case ${version#v} in
  "$number" | "$number"[.+-]*) number=${version#v} ;;
  *) number+=+$version ;;
esac
name=ringleader_${number}_linux_$(go version -m "$program" | sed -n 's/.*\tGOARCH=//p')
strip="strip"
[ -z "$toolchain" ] || strip=$("$toolchain/gcc" -print-prog-name=strip)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D -m 755 "$program" "$work/$name/ringleader"
"$strip" --strip-unneeded "$work/$name/ringleader"
cp -r LICENSE THIRD_PARTY_NOTICES.md deploy "$work/$name/"
chmod -R u=rwX,go=rX "$work/$name"
tar --directory "$work" --sort=name --mtime="@$(git log -1 --format=%ct)" --owner=0 --group=0 --numeric-owner --create "$name" |
  gzip -n >"$out/$name.tar.gz"
echo "$out/$name.tar.gz"
[ -n "$toolchain" ] || scripts/deb.sh "$program" "$version" "$out"

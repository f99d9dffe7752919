#!/usr/bin/env bash
# Writes a wheel with the binary, the Python API, and the libraries that a plain Linux lacks. It
# replaces the directory's earlier wheels, so that a pattern finds only one:
#
#   scripts/wheel.sh PROGRAM DIRECTORY       prints the wheel's path
set -euo pipefail
program=$(realpath "$1") out=$(realpath "$2")
cd "$(dirname "$0")/.."
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # of all files in the wheel
export SOURCE_DATE_EPOCH
python=$(scripts/python-venv.sh scripts/wheel-requirements.txt)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

RINGLEADER_WHEEL_BINARY=$program "$python" -m hatchling build --target wheel --directory "$work/plain" >&2
PATH=$(dirname "$python"):$PATH "$python" -m auditwheel repair --wheel-dir "$work/repaired" "$work"/plain/*.whl >"$work/log" 2>&1 ||
  { cat "$work/log" >&2; exit 1; }

# The licences of the copied libraries go with them. auditwheel puts a hash into each one's name.
"$python" -m wheel unpack --dest "$work/files" "$work"/repaired/*.whl >/dev/null
licences=$(echo "$work"/files/*/*.dist-info/licenses)
for library in "$work"/files/*/ringleader.libs/*; do
  name=$(basename "$library" | sed -E 's/-[0-9a-f]{8}\.so/.so/')
  package=$(dpkg-query --search "/usr/lib/*/$name" | awk -F: 'NR == 1 { print $1 }')
  cp "/usr/share/doc/$package/copyright" "$licences/$package.txt"
done
cp /usr/share/common-licenses/GPL-3 "$licences/GPL-3.txt" # that of libgomp refers to it

rm -f "$out"/ringleader-*.whl
"$python" -m wheel pack --dest-dir "$out" "$work"/files/* >/dev/null
echo "$out"/ringleader-*.whl

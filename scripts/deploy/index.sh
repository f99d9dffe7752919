#!/usr/bin/env bash
# Prints the path of a folder with the wheels of project/requirements.txt and of uv. Any web server that lists folders makes it a package
# index for the tests, whose networks have no route out.
set -euo pipefail
cd "$(dirname "$0")/../.."
lists=(scripts/deploy/project/requirements.txt deploy/uv-requirements.txt)
index=$(realpath .cache)/deploy/index-$(cat "${lists[@]}" | sha256sum | cut -c1-8)
source scripts/lock.sh
lock "$index"
if [ ! -d "$index" ]; then
  rm -rf "$index.part"
  for list in "${lists[@]}"; do
    python3 -m pip download --quiet --only-binary :all: --python-version 3.11 --dest "$index.part" -r "$list" >&2
  done
  for wheel in "$index.part"/*.whl; do
    name=${wheel##*/}
    mkdir "$index.part/${name%%-*}" && mv "$wheel" "$index.part/${name%%-*}/"
  done
  mv "$index.part" "$index"
fi
echo "$index"

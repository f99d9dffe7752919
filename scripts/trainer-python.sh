#!/usr/bin/env bash
# Prints the path of a Python with the oldest or the newest Lightning and transformers that are
# tested. It is created in the cache if necessary, on top of the same end's PyTorch.
# The arguments "libraries" and "pretrained" give those of make test-libraries and test-pretrained,
# on top of the usual one.
#
#   $(scripts/trainer-python.sh oldest) -m pytest program/python/tests/test_hooks.py
set -euo pipefail
cd "$(dirname "$0")/.."

packages=scripts/trainer-packages-$1.txt
if [ "$1" = libraries ] || [ "$1" = pretrained ]; then
  # RecTools is pure Python, and its latest release declares no version after 3.13.
  base=$(scripts/program-python.sh) options=(--no-deps --ignore-requires-python)
else
  base=$(PACKAGES=scripts/program-packages-$1.txt scripts/program-python.sh) options=()
fi
environment="$(realpath -m .cache)/trainers-$({ cat "$packages"; echo "$base"; } | sha256sum | cut -c1-8)"

source scripts/lock.sh
lock "$environment"
if [ ! -e "$environment/.complete" ]; then
  rm -rf "$environment"
  "$base" -m venv --system-site-packages "$environment"
  "$environment/bin/python" -m pip install --quiet "${options[@]}" --requirement "$packages" >&2
  touch "$environment/.complete"
fi
echo "$environment/bin/python"

#!/usr/bin/env bash
# Prints the path of a Python with today's releases of PyTorch and of the trainers' libraries, as pip
# chooses them for a new user. Nothing is pinned, so each call builds the environment again: 6 GB.
#
#   $(scripts/latest-python.sh) -m pytest program/python/tests/test_patched.py
set -euo pipefail
cd "$(dirname "$0")/.."

environment="$(realpath -m .cache)/latest"
base=$(scripts/python-venv.sh)

source scripts/lock.sh
lock "$environment"
rm -rf "$environment"
"$base" -m venv --without-pip "$environment"
"$base" -m pip --python "$environment/bin/python" install --quiet --disable-pip-version-check \
  accelerate lightning peft pytest torch transformers trl >&2
"$base" -m pip --python "$environment/bin/python" freeze >&2
echo "$environment/bin/python"

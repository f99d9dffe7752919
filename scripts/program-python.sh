#!/usr/bin/env bash
# Prints the path of a Python with PyTorch for CPUs, JAX and NumPy, which is created in the cache if
# necessary: 430 MB to download, 2 GB on disk. It needs micromamba. Arguments are further packages:
# NAME=VERSION from conda-forge, NAME==VERSION from PyPI and without its dependencies.
# PACKAGES names another list than program-packages.txt.
#
#   RINGLEADER_TORCH=$(scripts/program-python.sh) go test ./program ./lab/e2e
set -euo pipefail
cd "$(dirname "$0")/.."

packages=${PACKAGES:-scripts/program-packages.txt}
environment="$(realpath -m .cache)/torch-$({ cat "$packages"; printf %s "$*"; } | sha256sum | cut -c1-8)"

source scripts/conda.sh
source scripts/lock.sh
lock "$environment"
if [ ! -e "$environment/.complete" ]; then
  command -v micromamba >/dev/null || {
    echo "program-python.sh: micromamba is missing. Install it (https://mamba.readthedocs.io), or set RINGLEADER_TORCH to a Python with the packages of $packages." >&2
    exit 1
  }
  rm -rf "$environment"
  conda=() pypi=()
  for package in $(grep -v '^#' "$packages") "$@"; do
    if [[ $package == *==* ]]; then pypi+=("$package"); else conda+=("$package"); fi
  done
  create_conda_environment "$environment" "${conda[@]}" >&2
  [ ${#pypi[@]} = 0 ] || "$environment/bin/python" -m pip install --quiet --root-user-action ignore --no-deps "${pypi[@]}" >&2
  touch "$environment/.complete"
fi
echo "$environment/bin/python"

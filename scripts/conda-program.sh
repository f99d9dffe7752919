#!/usr/bin/env bash
# Prints the path of a program, which is installed from conda-forge into the cache if necessary.
#
#   conda-program.sh PROGRAM PACKAGE VERSION [--cached]
#
# With --cached, the script installs nothing, and prints nothing unless the cache has the program.
set -euo pipefail
cd "$(dirname "$0")/.."

program=$1 package=$2 version=$3
environment="$(realpath -m .cache)/$program-$version"

source scripts/conda.sh
source scripts/lock.sh
lock "$environment"
if [ ! -e "$environment/.complete" ]; then
  [ "${4:-}" != --cached ] || exit 0
  command -v micromamba >/dev/null || {
    echo "conda-program.sh: micromamba is missing, which installs $program. See https://mamba.readthedocs.io." >&2
    exit 1
  }
  rm -rf "$environment"
  create_conda_environment "$environment" "$package=$version" >&2
  touch "$environment/.complete"
fi
echo "$environment/bin/$program"

#!/usr/bin/env bash
# Prints the path of a Python with the packages of a requirements file, in a virtual environment in
# the cache, which is created if necessary. Without an argument, the packages are those that tests
# need.
#
#   RINGLEADER_PYTHON=$(scripts/python-venv.sh) go test ./checkpoints ./recommender/serving
#   $(scripts/python-venv.sh scripts/bench/requirements.txt) scripts/bench/run.py
set -euo pipefail
requirements=$(realpath "${1:-$(dirname "$0")/python-requirements.txt}")
cd "$(dirname "$0")/.."

# The directory name contains a hash of the list of packages.
venv="$(realpath -m .cache)/python-$(sha256sum <"$requirements" | cut -c1-8)"

source scripts/lock.sh
lock "$venv"
if [ ! -e "$venv/.complete" ]; then
  command -v python3 >/dev/null || { echo "python-venv.sh: python3 is missing" >&2; exit 1; }
  python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
    { echo "python-venv.sh: python3 is $(python3 -V); the pinned packages need 3.11 or newer" >&2; exit 1; }
  echo "python-venv.sh: installing the packages of ${requirements#"$PWD"/} into ${venv#"$PWD"/}" >&2
  rm -rf "$venv"
  # Debian and Ubuntu have the pip for new environments in a package of its own. Without it, the
  # system's pip can fill the environment.
  python3 -c 'import ensurepip' 2>/dev/null || python3 -m pip --version >/dev/null 2>&1 ||
    scripts/deps.sh ensurepip=python3-venv >&2 || true # the last branch below explains a failure
  if python3 -c 'import ensurepip' 2>/dev/null; then
    python3 -m venv "$venv" >&2
    pip=("$venv/bin/pip")
  elif python3 -m pip --version >/dev/null 2>&1; then
    python3 -m venv --without-pip "$venv" >&2
    pip=(python3 -m pip --python "$venv/bin/python")
  else
    echo "python-venv.sh: python3 has neither ensurepip nor pip (Debian, Ubuntu: apt-get install python3-venv)" >&2
    exit 1
  fi
  "${pip[@]}" install --quiet --disable-pip-version-check --only-binary :all: -r "$requirements" >&2
  touch "$venv/.complete"
fi
echo "$venv/bin/python"

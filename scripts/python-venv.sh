#!/usr/bin/env bash
# Prints the path of a Python with the packages of a requirements file, in a virtual environment in
# the cache, which is created if necessary. Without an argument, the packages are those that tests
# need. Python has the version in .python-version. A file whose packages have no build for it names
# an older one, in a comment that begins like "# Needs Python 3.14".
#
#   RINGLEADER_PYTHON=$(scripts/python-venv.sh) go test ./checkpoints ./recommender/serving
#   $(scripts/python-venv.sh scripts/bench/requirements.txt) scripts/bench/run.py
set -euo pipefail
requirements=$(realpath "${1:-$(dirname "$0")/python-requirements.txt}")
cd "$(dirname "$0")/.."

older=$(sed -nE 's/^# Needs Python (3\.[0-9]+)\b.*/\1/p' "$requirements")
version=${older:-$(<.python-version)}

# find_python prints the interpreter for a new environment.
find_python() {
  local name
  for name in python3 "python$version"; do
    if [ "$("$name" -c 'import sys; print(*sys.version_info[:2], sep=".")' 2>/dev/null)" = "$version" ]; then
      echo "$name"
      return
    fi
  done
  command -v micromamba >/dev/null || {
    echo "python-venv.sh: ${requirements#"$PWD"/} needs Python $version; want python3 or python$version of that version in PATH, or micromamba to install it" >&2
    return 1
  }
  scripts/conda-program.sh python python "$version"
}

# The directory name contains a hash of the version and of the list of packages.
venv="$(realpath -m .cache)/python-$({ echo "$version"; cat "$requirements"; } | sha256sum | cut -c1-8)"

source scripts/lock.sh
lock "$venv"
if [ ! -e "$venv/.complete" ]; then
  python=$(find_python)
  echo "python-venv.sh: installing the packages of ${requirements#"$PWD"/} into ${venv#"$PWD"/}" >&2
  rm -rf "$venv"
  # Debian and Ubuntu have the pip for new environments in a package of its own. Without it, the
  # system's pip can fill the environment.
  "$python" -c 'import ensurepip' 2>/dev/null || "$python" -m pip --version >/dev/null 2>&1 ||
    scripts/deps.sh ensurepip=python3-venv >&2 || true # the last branch below explains a failure
  if "$python" -c 'import ensurepip' 2>/dev/null; then
    "$python" -m venv "$venv" >&2
    pip=("$venv/bin/pip")
  elif "$python" -m pip --version >/dev/null 2>&1; then
    "$python" -m venv --without-pip "$venv" >&2
    pip=("$python" -m pip --python "$venv/bin/python")
  else
    echo "python-venv.sh: $python has neither ensurepip nor pip (Debian, Ubuntu: apt-get install python3-venv)" >&2
    exit 1
  fi
  "${pip[@]}" install --quiet --disable-pip-version-check --only-binary :all: -r "$requirements" >&2
  touch "$venv/.complete"
fi
echo "$venv/bin/python"

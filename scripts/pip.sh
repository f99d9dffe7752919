#!/usr/bin/env bash
# Runs pip. Debian's python3 comes without it, so it may be that of an environment in the cache.
#
#   pip.sh download ARGUMENT...
set -euo pipefail
scripts=$(dirname "$0")
python=python3
python3 -m pip --version >/dev/null 2>&1 || python=$("$scripts/python-venv.sh" "$scripts/wheel-requirements.txt")
exec "$python" -m pip "$@"

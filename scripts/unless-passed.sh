#!/usr/bin/env bash
# Runs a command, unless it has passed with the same inputs on this machine. It is for suites whose
# inputs the cache of go test does not see.
#
#   unless-passed.sh 'PACKAGE...' COMMAND...
#
# The inputs are the command, the compilers, the Makefile, go.mod, scripts/, and all files in and
# below the folders of the packages and of what they and their tests import.
set -euo pipefail
cd "$(dirname "$0")/.."
read -ra packages <<<"$1"
shift

# The package at the root has all others below it, so only its own files count.
folders=$(go list -e -deps -test -tags cuda -f '{{if and .Module .Module.Main}}{{.Dir}}{{end}}' "${packages[@]}" | sort -u | grep -vxF "$PWD")
mapfile -t folders <<<"$folders"
key=$({
  echo "$@"
  go version
  gcc --version
  git ls-files -z --cached --others --exclude-standard -- "${folders[@]}" ':(glob)*.go' Makefile go.mod go.sum scripts |
    xargs -0 sha256sum 2>&1 || true # git still lists files that are deleted but not committed
} | sha256sum | cut -c1-16)

stamp=.cache/passed/$key
if [ -e "$stamp" ]; then
  echo "left out, because it has passed with the same inputs: $*"
  exit
fi
"$@"
mkdir -p .cache/passed
touch "$stamp"

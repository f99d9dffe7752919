#!/usr/bin/env bash
# Runs a command, unless it has passed with the same inputs on this machine. It is for suites whose
# inputs the cache of go test does not see.
#
#   unless-passed.sh 'INPUT...' COMMAND...
#
# An INPUT that begins with ./ is a Go package, and stands for all files in and below the folders of
# what it and its tests import. Any other is a path or a pattern for git. The command, the compilers,
# go.mod, and the variables that choose Go's mode and the Pythons are inputs too.
#
# The files that the command writes to $RESULTS (.ci/run) are kept, and restored when it is left out.
set -euo pipefail
cd "$(dirname "$0")/.."
read -ra inputs <<<"$1"
shift

packages=() paths=(go.mod go.sum)
for input in "${inputs[@]}"; do
  if [[ $input == ./* ]]; then packages+=("$input"); else paths+=("$input"); fi
done
if [ ${#packages[@]} != 0 ]; then
  # The package at the root has all others below it, so only its own files count.
  folders=$(go list -e -deps -test -tags cuda -f '{{if and .Module .Module.Main}}{{.Dir}}{{end}}' "${packages[@]}" | sort -u | grep -vxF "$PWD")
  mapfile -t -O ${#paths[@]} paths <<<"$folders"
  paths+=(':(glob)*.go')
fi
key=$({
  echo "${*//$PWD/.}" "${GOFLAGS:-}" "${GOAMD64:-}" "${RINGLEADER_PYTHON:-}" "${RINGLEADER_TORCH:-}"
  [ "$1" != make ] || MAKEFLAGS='' "$@" --just-print VERSION=any CURDIR=. GOTEST=go-test RESULTS=. # the recipe
  go version
  gcc --version
  git ls-files -z --cached --others --exclude-standard -- "${paths[@]}" |
    xargs -0 sha256sum 2>&1 || true # git still lists files that are deleted but not committed
} | sha256sum | cut -c1-16)

kept=$(realpath -m ".cache/passed/$key")
if [ -d "$kept" ]; then
  echo "left out, because it has passed with the same inputs: $*"
  [ -z "${RESULTS:-}" ] || cp -R "$kept/." "$RESULTS"
  exit
fi
mkdir -p .cache/passed
results=$(mktemp -d "$kept.XXXXXX")
trap 'rm -rf "$results"' EXIT
status=0
RESULTS=$results "$@" || status=$?
[ -z "${RESULTS:-}" ] || cp -R "$results/." "$RESULTS"
[ $status != 0 ] || mv -T "$results" "$kept"
exit $status

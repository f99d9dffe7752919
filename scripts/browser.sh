#!/usr/bin/env bash
# Prints the path of a Chromium browser, which it installs with apt-get if there is none.
#
#   RINGLEADER_BROWSER=$(scripts/browser.sh) go test -run Page ./lab/e2e
set -euo pipefail
cd "$(dirname "$0")/.."

find_browser() { command -v chromium || command -v chromium-browser || command -v google-chrome; }

source scripts/lock.sh
lock .cache/apt
if ! find_browser >/dev/null; then
  echo "browser.sh: installing chromium with apt-get" >&2
  root=()
  [ "$(id -u)" = 0 ] || root=(sudo)
  "${root[@]}" apt-get update -q >&2
  "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q -o DPkg::Lock::Timeout=120 --no-install-recommends chromium >&2
fi
find_browser

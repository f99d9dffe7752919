#!/usr/bin/env bash
# Prints THIRD_PARTY_NOTICES.md: the licences of all modules in the program, with and without the CUDA
# backend. The texts come from the module cache. `make notices` writes the file, and `make lint` checks
# that it is current.
#
#   notices.sh >THIRD_PARTY_NOTICES.md
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# modules: prints the path and the directory of each module.
modules() {
  local tags
  for tags in "" cuda; do
    # With -e, because the kernels that the CUDA backend embeds may not have been compiled yet.
    GOOS=linux GOARCH=amd64 CGO_ENABLED=1 go list -e -deps -tags "$tags" -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/ringleader
  done | LC_ALL=C sort -u
  echo "Go $(go env GOROOT)"
  echo "Idiomorph $PWD/app/gateway/static/idiomorph"
  echo "uPlot $PWD/app/gateway/static/uplot"
}

# identify FILE: prints the names of the licences in a file.
identify() {
  local text names=()
  text=$(tr -s '[:space:]' ' ' <"$1")
  [[ $text != *"Apache License"* ]] || names+=(Apache-2.0)
  [[ $text != *"Mozilla Public License"* ]] || names+=(MPL-2.0)
  [[ $text != *" is hereby granted, free of charge"* ]] || names+=(MIT)
  [[ $text != *"Zero-Clause BSD"* ]] || names+=(0BSD)
  if [[ $text == *"SPDX-License-Identifier: BSD-3-Clause OR GPL-2.0-only"* ]]; then
    names+=(BSD-3-Clause) # the user chooses
  elif [[ $text == *"Redistribution and use in source and binary forms"* ]]; then
    [[ $text == *"Neither the name"* ]] && names+=(BSD-3-Clause) || names+=(BSD-2-Clause)
  fi
  [ ${#names[@]} -gt 0 ] || { echo "notices.sh: unknown licence in $1" >&2; return 1; }
  local IFS=,
  echo "${names[*]}" | sed 's/,/, /g'
}

# collect MODULE DIRECTORY: adds a row to the table, and the module to the list of each of its texts.
# Equal texts are printed once, without the appendix of the Apache licence, which only explains its use.
# MPL-2.0 requires no copy of its text. Of "BSD or GPL", only the first is printed.
collect() {
  local file key found=""
  for file in "$2"/{LICENSE,License,LICENCE,COPYING,NOTICE}{,.txt,.md}; do
    [ -f "$file" ] || continue
    case $file in */NOTICE*) ;; *) found=$(identify "$file") ;; esac
    [ "$found" != MPL-2.0 ] || continue
    sed '/^ *END OF TERMS AND CONDITIONS/,$d; /^GPL v2\.0:$/,$d' "$file" | tr -d '\r' | sed 's/[ \t]*$//' | sed -e '/./,$!d' >"$work/text"
    key=$(tr -d '[:space:]' <"$work/text" | sha256sum | cut -c1-16)
    cp "$work/text" "$work/$key.text"
    echo "$1" >>"$work/$key.modules"
  done
  [ -n "$found" ] || { echo "notices.sh: $1 has no licence file" >&2; return 1; }
  echo "| $1 | $found |" >>"$work/table"
}

modules >"$work/list"
while read -r module directory; do collect "$module" "$directory"; done <"$work/list"

cat <<'MARKDOWN'
# Third-party notices

The program `ringleader` contains the modules below. Their source code is available under the module
paths, and the text of MPL-2.0 at <https://www.mozilla.org/MPL/2.0/>. DuckDB's library contains further
components, which DuckDB's repository lists. oneDNN and the C libraries are linked dynamically and are
not part of the program. The wheel bundles some of them, with their licences in `dist-info/licenses`.
The packages for x86-64 also contain GCC's C++ runtime, libstdc++, which is licensed under GPL-3.0 with
the GCC Runtime Library Exception. `make notices` writes this file.

| module | licence |
|---|---|
MARKDOWN
cat "$work/table"
# In the order of the first module that uses a text.
for list in "$work"/*.modules; do echo "$(head -n 1 "$list") $(basename "$list" .modules)"; done | LC_ALL=C sort | while read -r _ key; do
  printf '\n## %s\n\n```text\n' "$(paste -sd ',' "$work/$key.modules" | sed 's/,/, /g')"
  cat "$work/$key.text"
  printf '```\n'
done

#!/usr/bin/env bash
# Installs the C libraries that the build needs, if they are missing:
#
#   oneDNN     headers and library, for matrix products on the CPU
#   libstdc++  for DuckDB, which is written in C++
#
#   deps.sh [PROGRAM=PACKAGE]...       also installs the package of each program that is missing
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lock.sh

programs=("$@")

die() { echo "deps: $*" >&2; exit 1; }

# links FLAGS...: compiles and links the C program on standard input.
links() { gcc -x c - -o /dev/null "$@" 2>/dev/null; }

has_onednn() {
  links -ldnnl <<'C'
#include <oneapi/dnnl/dnnl.h>
int main(void) { return dnnl_version() == 0; }
C
}

has_cxx() { echo 'int main(void) { return 0; }' | links -lstdc++; }

# ensurepip is the module with which Python gives a new environment its pip.
has_program() {
  case $1 in
    ensurepip) python3 -c 'import ensurepip' 2>/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

missing_packages() {
  has_onednn || echo libdnnl-dev
  has_cxx || echo g++
  local program
  for program in "${programs[@]}"; do
    has_program "${program%=*}" || echo "${program#*=}"
  done
}

as_root() {
  if [ "$(id -u)" = 0 ]; then
    "$@"
  elif command -v sudo >/dev/null; then
    sudo "$@"
  else
    die "not root, and there is no sudo: run as root: $*"
  fi
}

main() {
  command -v go >/dev/null || die "Go is missing: install Go 1.27 or newer and put it on the PATH"
  ${CC:-gcc} -std=c23 -fsyntax-only -x c /dev/null 2>/dev/null ||
    die "${CC:-gcc} is missing, or does not know C23: install GCC 16 and put it on the PATH"
  lock .cache/apt
  local packages
  packages=$(missing_packages)
  [ -n "$packages" ] || return 0
  packages=$(echo $packages) # on one line
  command -v apt-get >/dev/null ||
    die "there is no apt-get to install $packages (Debian's names). Install oneDNN's development files and a C++ compiler," \
      "as with 'dnf install onednn-devel gcc-c++' on Fedora, or use the wheel: see docs/guides/cluster/install.md"

  echo "deps: installing $packages with apt-get" >&2
  # A new machine or container has no package list, and an old list may name packages that no longer
  # exist, so try twice.
  if ! apt-cache show $packages >/dev/null 2>&1; then
    as_root apt-get update -q
  fi
  install $packages || { as_root apt-get update -q && install $packages; }
  packages=$(missing_packages)
  [ -z "$packages" ] || die "apt-get succeeded, but these still do not compile or link:" $packages
}

install() {
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q -o DPkg::Lock::Timeout=120 --no-install-recommends "$@"
}

main

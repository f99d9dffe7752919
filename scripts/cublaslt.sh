#!/usr/bin/env bash
# Compiles worker/device/cuda/blaslt/header_check.cpp, which compares our declarations of cuBLASLt with
# NVIDIA's header, and prints the directories of the libraries, versions 12 and 13. They come from
# the packages of cublaslt-requirements.txt, which are unpacked into the cache (1 GB to download,
# once).
#
#   cublaslt.sh TOOLKIT
set -euo pipefail
toolkit=$1
cd "$(dirname "$0")/.."

requirements=scripts/cublaslt-requirements.txt
folder="$(realpath -m .cache)/cublaslt-$(sha256sum <"$requirements" | cut -c1-8)"
source scripts/lock.sh
lock "$folder"
if [ ! -e "$folder" ]; then
  partial=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$partial"' EXIT
  scripts/pip.sh download --quiet --disable-pip-version-check --no-deps --only-binary :all: --require-hashes -d "$partial/wheels" -r "$requirements" >&2
  for wheel in "$partial"/wheels/*.whl; do
    python3 -m zipfile -e "$wheel" "$partial/tree"
    rm "$wheel"
  done
  mv -T "$partial/tree/nvidia" "$folder"
fi
for version in cu13 cublas; do
  g++ -std=c++23 -fsyntax-only -I"$folder/$version/include" -I"$toolkit/include" worker/device/cuda/blaslt/header_check.cpp
  echo "$folder/$version/lib"
done

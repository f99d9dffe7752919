#!/usr/bin/env bash
# Prints the directory of a CUDA toolkit (bin/nvcc, include/): the packages of cuda-requirements.txt,
# which are unpacked into the cache (140 MB to download, once). They have nvcc of CUDA 13, because
# CUDA 12 has none, and the assembler of CUDA 12 as bin/ptxas-12, whose images load on older drivers
# (see cuda-kernels.sh).
#
# The compiler decides the kernels' numerics class, so an installed toolkit is used only if
# RINGLEADER_CUDA_TOOLKIT names it.
#
#   $(scripts/cuda-toolkit.sh)/bin/nvcc --version
set -euo pipefail
requirements=$(realpath "$(dirname "$0")/cuda-requirements.txt")
cd "$(dirname "$0")/.."

is_cuda_12() { [ -x "$1/bin/nvcc" ] && [[ $("$1/bin/nvcc" --version) == *'release 12.'* ]]; }

if [ -n "${RINGLEADER_CUDA_TOOLKIT:-}" ]; then
  is_cuda_12 "$RINGLEADER_CUDA_TOOLKIT" ||
    { echo "cuda-toolkit.sh: RINGLEADER_CUDA_TOOLKIT is $RINGLEADER_CUDA_TOOLKIT; expected a folder with bin/nvcc of CUDA 12" >&2; exit 1; }
  realpath "$RINGLEADER_CUDA_TOOLKIT"
  exit
fi
for installed in "${CUDA_HOME:-}" /usr/local/cuda; do
  if is_cuda_12 "$installed"; then
    echo "cuda-toolkit.sh: using the pinned nvcc, so that all builds have one numerics class;" \
      "RINGLEADER_CUDA_TOOLKIT=${installed:-/} selects the installed one" >&2
    break
  fi
done

# The directory name contains a hash of the list of packages.
folder="$(realpath -m .cache)/cuda-$(sha256sum <"$requirements" | cut -c1-8)"
source scripts/lock.sh
lock "$folder"
if [ ! -e "$folder" ]; then
  command -v python3 >/dev/null || { echo "cuda-toolkit.sh: python3 is missing, which downloads nvcc" >&2; exit 1; }
  partial=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$partial"' EXIT
  scripts/pip.sh download --quiet --disable-pip-version-check --no-deps --only-binary :all: --require-hashes \
    -d "$partial/wheels" -r "$requirements" >&2
  for wheel in "$partial"/wheels/*.whl; do python3 -m zipfile -e "$wheel" "$partial/tree"; done
  mv "$partial/tree/nvidia/cuda_nvcc/bin/ptxas" "$partial/tree/nvidia/cu13/bin/ptxas-12"
  chmod -R u+x "$partial"/tree/nvidia/cu13/bin "$partial"/tree/nvidia/cu13/nvvm/bin
  mv -T "$partial/tree/nvidia/cu13" "$folder"
fi
echo "$folder"

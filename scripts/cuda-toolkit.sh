#!/usr/bin/env bash
# Prints the directory of a CUDA toolkit (bin/nvcc, include/): an installed toolkit of CUDA 12 (CUDA_HOME,
# or /usr/local/cuda), or the packages of cuda-requirements.txt, which are unpacked into the cache (140 MB
# to download, once). The packages have nvcc of CUDA 13, because CUDA 12 has none, and the assembler of
# CUDA 12 as bin/ptxas-12, whose images load on older drivers (see cuda-kernels.sh).
#
#   $(scripts/cuda-toolkit.sh)/bin/nvcc --version
set -euo pipefail
requirements=$(realpath "$(dirname "$0")/cuda-requirements.txt")
cd "$(dirname "$0")/.."

for installed in "${CUDA_HOME:-}" /usr/local/cuda; do
  if [ -x "$installed/bin/nvcc" ] && "$installed/bin/nvcc" --version | grep -q 'release 12\.'; then
    echo "$installed"
    exit
  fi
done

# The directory name contains a hash of the list of packages.
folder="$(realpath -m .cache)/cuda-$(sha256sum <"$requirements" | cut -c1-8)"
source scripts/lock.sh
lock "$folder"
if [ ! -e "$folder" ]; then
  command -v python3 >/dev/null || { echo "cuda-toolkit.sh: there is no toolkit of CUDA 12, and no python3 to download one" >&2; exit 1; }
  partial=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$partial"' EXIT
  python3 -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: --require-hashes \
    -d "$partial/wheels" -r "$requirements" >&2
  for wheel in "$partial"/wheels/*.whl; do python3 -m zipfile -e "$wheel" "$partial/tree"; done
  mv "$partial/tree/nvidia/cuda_nvcc/bin/ptxas" "$partial/tree/nvidia/cu13/bin/ptxas-12"
  chmod -R u+x "$partial"/tree/nvidia/cu13/bin "$partial"/tree/nvidia/cu13/nvvm/bin
  mv -T "$partial/tree/nvidia/cu13" "$folder"
fi
echo "$folder"

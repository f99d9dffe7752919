#!/usr/bin/env bash
# Installs the wheel in a root that has only glibc 2.28, libgcc_s and a Python, with the NumPy that
# pip chooses. It runs the demo there, and trains a program through a kill. Needs user namespaces.
#
#   old-glibc.sh WHEEL
set -euo pipefail
wheel=$(realpath "$1")
cd "$(dirname "$0")/../.."
die() { echo "old-glibc.sh: $*" >&2; exit 1; }
toolchain=$(scripts/toolchain/portable.sh)
[ -n "$toolchain" ] || die "glibc 2.28 comes with the portable toolchain, which is missing"
python=$(scripts/conda-program.sh python python 3.13)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

mkdir -p "$root"/{lib64,proc,dev,tmp,etc,home}
touch "$root"/dev/{null,urandom}
echo 'root:x:0:0::/home:' >"$root/etc/passwd"
cp -a "$toolchain"/*/sysroot/lib64/*.so* "$toolchain/lib/libgcc_s.so.1" "$root/lib64"
cp -a "${python%/bin/python}" "$root/python"
cp -n "$toolchain/lib/libstdc++.so.6" "$root/python/lib" # for NumPy; only Python searches this folder
cp examples/programs/regression.{py,yaml} "$root/home"
python3 -m pip download --quiet --disable-pip-version-check --only-binary :all: --python-version 3.13 \
  --platform manylinux_2_28_x86_64 --platform manylinux2014_x86_64 --dest "$root/wheels" "$wheel"

inside() {
  # shellcheck disable=SC2016 # for the inner shell
  unshare --map-root-user --mount --net bash -ec '
    ip link set lo up
    for path in /proc /dev/null /dev/urandom; do mount --rbind $path "$0$path"; done
    exec env -i HOME=/home PATH=/python/bin "$(command -v unshare)" --root "$0" --wd /home "$@"' "$root" "$@"
}

inside python -m pip install --quiet --root-user-action ignore --no-index --find-links /wheels "/wheels/${wheel##*/}"
found=$(inside python -c 'import numpy, os; print(os.confstr("CS_GNU_LIBC_VERSION"), "and NumPy", numpy.__version__)')
[[ $found == 'glibc 2.28 '* ]] || die "the root has $found"
inside ringleader demo --dir demo
inside ringleader local regression.yaml --dir calm --workers 1
inside ringleader local regression.yaml --dir killed --workers 2 --fault kill:worker:1@20
digest=$(inside ringleader checkpoint digest calm)
[ "$(inside ringleader checkpoint digest killed)" = "$digest" ] || die "the kill has changed the digest"
# A program also trains without its C library, only more slowly.
! grep -rE 'GLIBC_|has none for' "$root"/home/{calm,killed}/logs || die "programs cannot load their library"
echo "with $found, the wheel runs the demo, and trains a program through a kill to the digest $digest"

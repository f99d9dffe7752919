#!/usr/bin/env bash
# Prints the folder of the toolchain that builds for arm64 on an x86-64 Debian, which is installed
# into the cache if necessary. It has this release's cross compiler and arm64 libraries, so it builds
# what `make` would build on an arm64 machine of the same release. The libraries are only unpacked,
# into root/, which is also where qemu finds them.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/toolchain/provide.sh

bundled=(libdnnl-dev libgomp1)
for_tests=(python3-numpy)

# download_packages FOLDER PACKAGE... downloads arm64 packages with their dependencies. apt gets
# lists of its own, so this needs no root and adds no architecture to the machine.
download_packages() {
  mkdir -p "$1"/{lists,archives}/partial
  local apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Debug::NoLocking=1
    -o "APT::Sandbox::User=$(id -un)" -o "Dir::State=$1" -o Dir::State::status=/dev/null -o "Dir::Cache=$1")
  "${apt[@]}" update --error-on=any ||
    { echo "arm64.sh: apt cannot list packages for arm64: want a Debian whose sources have them" >&2; return 1; }
  "${apt[@]}" install --download-only --no-install-recommends "${@:2}"
}

install_arm64() {
  local root=$toolchain/root package
  download_packages "$1" "${bundled[@]}" "${for_tests[@]}"
  mkdir -p "$root" "$toolchain"/{onednn/include,bundle,licences}
  for package in "$1"/archives/*.deb; do dpkg-deb --extract "$package" "$root"; done
  cp scripts/toolchain/debian12-cc "$toolchain"
  printf '#!/bin/sh\nexec %q aarch64-linux-gnu-gcc "$@"\n' "$toolchain/debian12-cc" >"$toolchain/gcc"
  chmod +x "$toolchain/gcc"
  ln -s ../bundle "$toolchain/onednn/lib"
  cp -R "$root/usr/include/oneapi" "$toolchain/onednn/include"
  cp -P "$root"/usr/lib/aarch64-linux-gnu/lib{dnnl,gomp}.so* "$toolchain/bundle"
  for package in "${bundled[@]}"; do
    cp "$root/usr/share/doc/$package/copyright" "$toolchain/licences/$package.txt"
  done
}

scripts/deps.sh aarch64-linux-gnu-g++=g++-aarch64-linux-gnu >&2
toolchain=$(realpath -m .cache)/arm64-$(aarch64-linux-gnu-gcc --version | cat - scripts/toolchain/arm64.sh | sha256sum | cut -c1-8)
provide_toolchain "$toolchain" install_arm64

#!/usr/bin/env bash
# Makes GCC 16 the compiler of a Debian 12 container, as the image and the workflows need it. It
# comes from conda-forge, so this needs micromamba, and root.
set -euo pipefail
prefix=/opt/gcc processor=$(uname -m)
micromamba create -y -q -p $prefix -c conda-forge "gxx_impl_linux-${processor/x86_64/64}=16.2"

# With the container as its sysroot, the compiler finds Debian's headers and libraries.
for name in cc gcc g++; do
  printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "$prefix/bin/$processor-conda-linux-gnu-$name" >/usr/local/bin/$name
  chmod +x /usr/local/bin/$name
done

# A package must not look for libraries in this folder, so only the container's loader knows it.
sed -i 's/-rpath /-rpath-link /' $prefix/lib/gcc/*/*/specs
echo $prefix/lib >/etc/ld.so.conf.d/00-gcc.conf
ldconfig

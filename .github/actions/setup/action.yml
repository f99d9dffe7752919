# All jobs run as root in a Debian 12 container. Its glibc decides where the .deb runs, and its
# oneDNN is part of the numerics class. It is privileged because tests mount file systems and create
# network namespaces.
name: Set up
description: Installs what .ci/run needs, and restores the one cache that all jobs share.
outputs:
  cache-key:
    description: The key under which to save the cache.
    value: ${{ steps.cache.outputs.cache-primary-key }}
  cache-hit:
    description: Whether a cache with that key exists.
    value: ${{ steps.cache.outputs.cache-hit }}
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update -q
        apt-get install -y -q --no-install-recommends btrfs-progs bzip2 iproute2 jq python3-pip python3-venv unzip xfsprogs xz-utils zstd
        cache=/var/cache/ringleader-ci
        install -d -m 755 $cache
        ln -s $cache .cache
        git config --system --add safe.directory "$PWD"
        printf '%s\n' GOCACHE=$cache/go-build GOMODCACHE=$cache/go-modules >>"$GITHUB_ENV"
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # With the container as its sysroot, conda-forge's GCC finds Debian's headers and libraries.
    - shell: bash
      run: |
        micromamba create -y -q -p /opt/tools -c conda-forge gxx_impl_linux-64=16.2 "python=$(cat .python-version)" pip
        for name in cc gcc g++; do
          printf '#!/bin/sh\nexec /opt/tools/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' $name >/usr/local/bin/$name
          chmod +x /usr/local/bin/$name
        done
        ln -s /opt/tools/bin/python3 /usr/local/bin/python3
    - uses: actions/cache/restore@v6
      id: cache
      with:
        path: /var/cache/ringleader-ci
        key: tools-${{ hashFiles('go.sum', 'scripts/tools/go.sum', 'scripts/*.txt', 'scripts/*.sh', 'scripts/toolchain/*') }}

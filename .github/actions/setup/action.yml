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
    - shell: bash
      run: |
        scripts/toolchain/install-gcc.sh
        micromamba create -y -q -p /opt/tools -c conda-forge "python=$(cat .python-version)" pip
        ln -s /opt/tools/bin/python3 /usr/local/bin/python3
    - uses: actions/cache/restore@v6
      id: cache
      with:
        path: /var/cache/ringleader-ci
        key: tools-${{ hashFiles('go.sum', 'scripts/tools/go.sum', 'scripts/*.txt', 'scripts/*.sh', 'scripts/toolchain/*') }}

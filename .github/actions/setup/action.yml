name: Set up
description: Installs what .ci/run needs, and restores the caches of Go and of .cache.
inputs:
  cache:
    description: The name of the job's cache.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # Tests run programs as the user nobody, who must reach the clone and the cache.
    - shell: bash
      run: |
        cache=/var/cache/ringleader-ci
        sudo install -d -m 755 -o "$USER" $cache
        ln -s $cache .cache
        chmod o+x "$HOME"
        sudo git config --system --add safe.directory "$PWD"
        printf '%s\n' GOCACHE=$cache/go-build GOMODCACHE=$cache/go-modules >>"$GITHUB_ENV"
    - uses: actions/cache@v4
      with:
        path: /var/cache/ringleader-ci
        key: ${{ inputs.cache }}-${{ hashFiles('go.sum', 'tools/go.sum', 'scripts/*.txt', 'scripts/*.sh') }}

# The suites for each change. No host has run this workflow yet.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  suites:
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 2g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        id: setup
      - run: .ci/run
      # Only this job writes the cache, so the downloads of the nightly suites stay out of it.
      - uses: actions/cache/save@v6
        if: ${{ github.ref == 'refs/heads/main' && steps.setup.outputs.cache-hit != 'true' }}
        with:
          path: /var/cache/ringleader-ci
          key: ${{ steps.setup.outputs.cache-key }}
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: results
          path: bin/ci

# All suites of .ci/run for each change, side by side. No host has run this workflow yet.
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
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        suites:
          - test lint
          - test-race
          - test-e2e
          - test-programs test-python
          - test-releases test-cuda
          - chaos chaos-planted demo test-client test-scheduler docs
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ci-${{ strategy.job-index }}
      - run: .github/as-root REUSE= .ci/run ${{ matrix.suites }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: results-${{ strategy.job-index }}
          path: bin/ci

  # One suite runs what another one skips, so only all results together tell what was left out.
  summary:
    needs: suites
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          pattern: results-*
          merge-multiple: true
          path: bin/ci
      - run: python3 .ci/report.py times bin/ci
      - run: python3 .ci/report.py sum bin/ci
      - run: test ${{ needs.suites.result }} = success

# The targets that take too long for each change. No host has run this workflow yet.
name: Nightly
on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  target:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, test-trainers, test-versions, test-draws, test-cuts, test-examples, test-deploy, test-asan]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.target }}
      - run: .github/as-root make ${{ matrix.target }}

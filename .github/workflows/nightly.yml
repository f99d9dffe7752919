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
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 2g
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run all
          - make test-versions
          - make test-libraries
          - make test-latest
          - make test-onnx
          - make test-examples
          - make test-spark
          - make test-airflow
          - make test-cublaslt
          - make test-arm64
          - make test-deploy
          - make test-kubernetes
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - if: ${{ matrix.command == 'make test-spark' }}
        run: apt-get install -y -q --no-install-recommends default-jre-headless
      - run: ${{ matrix.command }}

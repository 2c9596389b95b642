name: Checks

on:
  push:
    branches: [main]
  pull_request:

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  step:
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need the packages of Debian 12, network namespaces and loop devices.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init --shm-size 2g
    strategy:
      fail-fast: false
      matrix:
        # The steps of one job share a build.
        step: [files, build tests campaigns book, lints, tokio]
    steps:
      - uses: actions/checkout@v5
        with:
          # The scripts read the commits of earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The checkout belongs to another user than the one in the container.
      - run: git config --global --add safe.directory "*"
      - run: .ci/run ${{ matrix.step }}

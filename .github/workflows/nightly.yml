name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "steps=$(.ci/nightly --list | jq -cRn '[inputs]')" >> "$GITHUB_OUTPUT"

  step:
    needs: list
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need the packages of Debian 12, network namespaces and loop devices.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init --shm-size 2g
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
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
      - run: .ci/nightly ${{ matrix.step }}

# A campaign in eight partitions. Copy this file to .github/workflows.
name: campaign

on:
  workflow_dispatch:
  schedule:
    - cron: "0 2 * * *"

permissions:
  contents: read

env:
  TARGET: raft
  # Each run of the workflow gets new seeds.
  SEEDS: ${{ github.run_number }}00000..${{ github.run_number }}99999

jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: cargo build --profile dist --locked
      - uses: actions/upload-artifact@v5
        with:
          name: program
          path: target/dist/shardlab

  partition:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8]
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: program
      - run: |
          chmod +x shardlab
          ./shardlab run "$TARGET" --seeds "$SEEDS" --partition "$PART/8" --json "part-$PART.json" --quiet
      - uses: actions/upload-artifact@v5
        if: always()
        with:
          name: part-${{ matrix.part }}
          overwrite: true
          path: |
            part-*.json
            failures

  report:
    needs: partition
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - run: |
          chmod +x shardlab
          ./shardlab report part-*.json --of "$TARGET" --seeds "$SEEDS" --partitions 8

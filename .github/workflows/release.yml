name: Release

# A run by hand only builds and checks the archives.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  archive:
    strategy:
      fail-fast: false
      matrix:
        # A program needs a C library as new as that of its build, at most.
        runner: [ubuntu-22.04, ubuntu-22.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@1.95.0
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - run: scripts/package.sh --out target/archives
      - run: scripts/check-install.sh --quick target/archives/*.tar.gz
      - uses: actions/upload-artifact@v5
        with:
          name: archive-${{ matrix.runner }}
          path: target/archives
          if-no-files-found: error

  publish:
    if: github.ref_type == 'tag'
    needs: archive
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with:
          path: target/archives
          merge-multiple: true
      - run: scripts/publish-release.sh "$GITHUB_REF_NAME" target/archives
        env:
          GH_TOKEN: ${{ github.token }}

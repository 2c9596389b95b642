name: Release

# A run by hand only builds and checks the archives.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  archive:
    strategy:
      fail-fast: false
      matrix:
        # A program may need a C library as new as that of its build, so Linux uses an old one.
        include:
          - { runner: ubuntu-24.04, container: "buildpack-deps:jammy" }
          - { runner: ubuntu-24.04-arm, container: "buildpack-deps:jammy" }
          - { runner: macos-15, container: "" }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@1.100.1
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      # The checkout belongs to another user than the one in the container.
      - run: git config --global --add safe.directory "*"
      - run: cargo install --locked mdbook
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

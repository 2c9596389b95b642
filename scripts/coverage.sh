#!/usr/bin/env bash
# Measures which lines of the stores a hunt executes.
#
#   scripts/coverage.sh [arguments of `shardlab hunt`]   # default: --seeds 600
#
# Prints a row for each file, and writes the source with its counts to target/llvm-cov/html.
# Needs Linux, cargo-llvm-cov and the component llvm-tools of rustup.
set -euo pipefail
cd "$(dirname "$0")/.."

[ $# -gt 0 ] || set -- --seeds 600
# A campaign kills its workers, so they keep their counters in their files all the time.
export RUSTFLAGS="--cfg madsim -C llvm-args=-runtime-counter-relocation"
export LLVM_PROFILE_FILE_NAME=hunt-%p%c.profraw
cargo llvm-cov clean --profraw-only
cargo llvm-cov run --release --no-report -- hunt --no-save "$@"
# Only the stores count, without their adapters for the laboratory and their planted bugs.
report=(cargo llvm-cov report --release --package shardlab)
report+=(--ignore-filename-regex '/lab(\.rs|/)|/bugs(\.rs|/)|/suites\.rs|/bug_macros\.rs')
"${report[@]}" --html
"${report[@]}"

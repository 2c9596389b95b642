#!/usr/bin/env bash
# Runs the long form of the tests: more seeds of each scenario, more rounds of faults on real nodes,
# and a grading with a kit that builds its own libraries. An arithmetic overflow is a panic.
#
#   scripts/soak.sh [arguments of `cargo test`]
#
# SHARDLAB_SEEDS (default 50) and SHARDLAB_TORTURE_ROUNDS (default 4) set the length.
set -euo pipefail
cd "$(dirname "$0")/.."

export SHARDLAB_SEEDS=${SHARDLAB_SEEDS:-50} SHARDLAB_TORTURE_ROUNDS=${SHARDLAB_TORTURE_ROUNDS:-4}
# The tests of the grader call Cargo too, so an option would not suffice. This build has a directory
# of its own, because it would replace the ordinary one.
export CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS=true CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/soak
cargo test --release --workspace --features net,wasm "$@"
[ $# -eq 0 ] || exit 0

secret=$(mktemp)
trap 'rm -f "$secret"' EXIT
echo "a secret that only the tests know" > "$secret"
grade=$(cargo run --release -p course -- \
  grade tests/foreign/submission --part 2,3,4,5 --secret "$secret" --seeds 2)
echo "$grade"
grep -q '^Score: \([0-9]*\) of \1$' <<< "$grade"

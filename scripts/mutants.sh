#!/usr/bin/env bash
# Tests the tests: changes the labs in one small place at a time. Writes the changes that no test
# detects to target/mutants/report.md, and a summary to docs/internals/mutants.md.
#
#   scripts/mutants.sh [--new | --update] [--source DIR] [--sample N] [--shard i/n] [--jobs N]
#
#   --new        delete all results, and start again with the current commit
#   --update     continue with the current commit: try its new scenarios and tests
#   --source DIR test only the mutants in this directory or file, such as src/ring
#   --sample N   test only N mutants, chosen at random
#   --shard i/n  test only one of n parts of the mutants
#   --jobs N     test N mutants at the same time (default: the number of cores)
#
# docs/internals/mutation-testing.md explains the results.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "${1:-}" = --new ]; then
  shift
  rm -f target/mutants/results.jsonl
  cargo xtask mutants build
elif [ "${1:-}" = --update ]; then
  shift
  cargo xtask mutants build
elif [ ! -e target/mutants/build.json ]; then
  cargo xtask mutants build
fi
# A mutant may allocate memory in an endless loop. This limits each process to 8 GiB.
ulimit -v $((8 << 20))
cargo xtask mutants run "$@"
cargo xtask mutants report

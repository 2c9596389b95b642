#!/usr/bin/env bash
# Builds a commit, and lets it write its directory in tests/stored. From then on, the tests require
# that its files open. The directory leaves out the plans of earlier releases, so add releases in
# their order.
#
# Usage: scripts/add-release.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
  echo "add-release: $*" >&2
  exit 1
}

[ $# -eq 1 ] || fail "usage: $0 COMMIT"
commit=$(git rev-parse --verify --quiet "$1^{commit}") || fail "there is no commit \`$1\`"
for existing in tests/stored/*/; do
  [[ $commit != "$(basename "$existing")"* ]] || fail "$existing exists, and must not change"
done
out=$PWD/tests/stored/${commit:0:8}
work=$(mktemp -d /tmp/shardlab.XXXXXX)
trap 'rm -rf "$work"' EXIT

# The name of the directory is also the name of the release's program.
draft=$work/${commit:0:8}
mkdir "$work/source" "$draft"
git archive "$commit" | tar -x -C "$work/source"
(cd "$work/source" && cargo build --locked --release --features net,wasm --target-dir "$work/target")
program=$work/target/release/shardlab

mapfile -t earlier < <(awk '{ print "tests/stored/" $1 }' tests/stored/releases.txt)
scripts/stored/record-clusters.sh "$program" "$draft/clusters"
scripts/stored/record-laboratory.sh "$program" "$work/source" "$draft" "${earlier[@]}"
mv "$draft" "$out"
echo "${commit:0:8} $("$program" -V | cut -d ' ' -f 2)" >> tests/stored/releases.txt
echo "wrote $out; continue with docs/internals/releasing.md"

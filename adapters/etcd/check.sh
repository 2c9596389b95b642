#!/usr/bin/env bash
# Checks the findings in Debian's etcd 3.4.23: the direct tests, the plans, and a hunt that must
# find nothing else. SHARDLAB names a program with the feature `wasm`.
set -euo pipefail
fail() { echo "error: $*" >&2; exit 1; }

[ -n "${SHARDLAB-}" ] || fail "set SHARDLAB to a shardlab with the feature \`wasm\`"
adapter=$(cd "$(dirname "$0")" && pwd -P)

(cd "$adapter" && GO111MODULE=off GOPATH=/usr/share/gocode go test -vet=off ./client ./controls)

for plan in "$adapter"/plans/*.json; do
  name=$(basename "$plan" .json)
  read -r description expected <<< "$(sed -n "s/^$name: //p" "$adapter/plans/expected.txt")"
  [ -n "$expected" ] || fail "\`plans/expected.txt\` lacks a line for \`$name\`"
  status=0
  report=$("$SHARDLAB" replay "$plan" --system "$adapter/$description") || status=$?
  # A report wraps its lines.
  if [[ $status != 1 || $(tr -s '\n ' ' ' <<< "$report") != *"$expected"* ]]; then
    echo "$report"
    fail "the plan \`$name\` does not fail with \`$expected\`"
  fi
  echo "$name fails as expected"
done

"$adapter/../../scripts/hunt-library.sh" etcd 3.4.23 --seeds 50 --check-determinism \
  --known-from "$adapter/known.txt"

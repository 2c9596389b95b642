#!/usr/bin/env bash
# Measures the durable writes of a ring of five nodes (N = 3, R = 2, W = 2) and of a sharded store
# with two groups of three, in turn. 64 clients write values of 100 bytes to 1,000 keys.
#
#   [NAME=VALUE ...] scripts/bench-ring.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   ROUNDS     how many pairs to measure (3)
#   DATA       a directory on the disk to measure (target)
set -euo pipefail
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
source "$(dirname "$0")/bench-common.sh"

writes_per_second() {
  "$SHARDLAB" bench --reads 0 --json "$dir/bench.json" > /dev/null 2> "$dir/bench.log" ||
    fail "$(tail -n 1 "$dir/bench.log")"
  jq '.writes.per_second | round' "$dir/bench.json"
}

for _ in $(seq "${ROUNDS:=3}"); do
  start_cluster
  sharded=$(writes_per_second)
  stop_cluster
  start_store ring up --nodes 5 --zones 3 --n 3 --r 2 --w 2
  ring=$(writes_per_second)
  stop_cluster
  echo "sharded store $sharded/s, ring $ring/s, ratio $(jq -n "$ring / $sharded * 100 | round / 100")"
done

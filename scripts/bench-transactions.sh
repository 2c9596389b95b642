#!/usr/bin/env bash
# Compares commands whose two keys are in two groups with commands whose keys are in one group.
# Each group has three replicas.
#
#   [NAME=VALUE ...] scripts/bench-transactions.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   ROUNDS     measurements of each case; the result is their median (5)
#   REQUESTS   requests in a measurement with 64 clients; one client sends a 40th of them (200000)
#   DATA       a directory on the disk to measure (target)
#
# The script needs Debian's packages redis-tools and jq.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
# shellcheck source=scripts/compare-common.sh
source "$(dirname "$0")/compare-common.sh"
need redis-benchmark jq

# With two shards, the hash tags `a` and `b` belong to different groups.
start_server ' is up: ' "$SHARDLAB" cluster up --groups 2 --shards 2 --replicas 3 --any-ports
"$SHARDLAB" kv scan --limit 1 > /dev/null
address=$(leader redis)

# The arguments are the command, the number of clients, and the hash tag of the second key.
two_keys() {
  local value=()
  [ "$1" = MGET ] || value=("$(printf '%0256d' 0)")
  redis-benchmark -p "${address##*:}" -c "$2" -n $(($2 > 1 ? REQUESTS : REQUESTS / 40)) \
    -r "$KEYS" --csv "$1" '{a}__rand_int__' "${value[@]}" "{$3}__rand_int__" "${value[@]}" \
    > "$dir/load.log" 2>&1 || fail "redis-benchmark failed: $(tail -n 1 "$dir/load.log")"
  tail -n 1 "$dir/load.log" | cut -d '"' -f 4
}

echo '| commands per second | two groups | one group | ratio |'
echo '|---|---:|---:|---:|'
for command in MSET MGET; do
  for clients in 1 64; do
    compare "$command -c $clients" "two_keys $command $clients b" "two_keys $command $clients a"
  done
done

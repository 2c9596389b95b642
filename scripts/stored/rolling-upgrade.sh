#!/usr/bin/env bash
# Upgrades a running cluster one node at a time, while clients of both releases read and write.
# Then checks that their histories are linearizable, and that the keys from before are unchanged.
#
# Usage: scripts/stored/rolling-upgrade.sh OLD_PROGRAM NEW_PROGRAM [OPTIONS OF `cluster up`]
#
# Both programs need the feature `net`. The old one must be the previous release. If OLD_VERSION
# is set, `cluster status` must show it for each node before its upgrade.
set -euo pipefail
# shellcheck source=scripts/stored/cluster-common.sh
. "$(dirname "$0")/cluster-common.sh"
[ $# -ge 2 ] || fail "usage: $0 OLD_PROGRAM NEW_PROGRAM [OPTIONS OF \`cluster up\`]"
old=$(realpath "$1")
new=$(realpath "$2")
dir=$work/cluster
program=$old
loads=()
trap 'kill "${loads[@]}" 2> /dev/null || true; kill_all; rm -rf "$work"' EXIT

start cluster up "${@:3}"
on bench --prefix before/ --keys 500 --value-size 8000 --clients 8 --warm-up 0s --for 100ms \
  > /dev/null 2>&1
on kv scan before/ > "$work/before"

for client in old new; do
  "${!client}" bench --dir "$dir" --prefix "$client/" --clients 8 --keys 20 --rate 200 \
    --warm-up 0s --for 1h --timeout 30s --history "$work/$client.jsonl" \
    > "$work/$client.log" 2>&1 &
  loads+=($!)
done

# The sum of the commit indexes of the groups' servers.
commits() {
  on cluster status --json | jq '[.nodes[] | select(.role != "controller").status.log.commit] | add'
}
has_passed() { [ "$(commits)" -gt "$1" ]; }
wait_for_writes() { until_ok has_passed $(($(commits) + 300)); }

has_version() {
  "$new" cluster status "$1" --json --dir "$dir" | jq -e --arg is "$2" '.nodes[0].version == $is'
}

groups=$(on cluster status --json | jq '[.nodes[].role] | unique | length - 1')
wait_for_writes
step=0
for node in $(on cluster status --json | jq -r '.nodes[].name'); do
  [ -z "${OLD_VERSION:-}" ] || until_ok has_version "$node" "$OLD_VERSION"
  "$new" cluster restart "$node" --dir "$dir"
  until_ok has_version "$node" "$("$new" --version | cut -d ' ' -f 2)"
  [ "$(readlink "/proc/$(cat "$dir/$node/pid")/exe")" = "$new" ] || fail "$node has the old program"
  # Shards move between groups that run different releases.
  step=$((step + 1))
  on cluster move 0 $((step % groups + 1)) > /dev/null
  wait_for_writes
done

kill -TERM "${loads[@]}"
for load in "${loads[@]}"; do
  wait "$load" || fail "a client has failed: $(tail -q -n 1 "$work"/{old,new}.log)"
done
program=$new
for client in old new; do
  echo "clients of the $client release:"
  grep -E '^(reads|writes|errors) ' "$work/$client.log"
  "$new" check-history "$work/$client.jsonl"
done
on kv scan before/ | cmp - "$work/before"
echo "$step nodes are upgraded, and the $(wc -l < "$work/before") keys from before are unchanged"

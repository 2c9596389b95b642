#!/usr/bin/env bash
# Upgrades a running ring one node at a time. Clients of both releases write in each step, also
# while the node is down. Then checks that the ring has each key.
#
# Usage: scripts/stored/rolling-upgrade-ring.sh OLD_PROGRAM NEW_PROGRAM
set -euo pipefail
# shellcheck source=scripts/stored/cluster-common.sh
. "$(dirname "$0")/cluster-common.sh"
[ $# -eq 2 ] || fail "usage: $0 OLD_PROGRAM NEW_PROGRAM"
old=$(realpath "$1")
new=$(realpath "$2")
dir=$work/ring
program=$old
keys=()

write() {
  local client nth
  for client in old new; do
    for nth in 1 2 3 4 5; do
      keys+=("$1/$client/$nth")
      "${!client}" ring put "${keys[-1]}" "value of ${keys[-1]}" --timeout 60s --dir "$dir" > /dev/null
    done
  done
}

start ring up --nodes 4 --n 3 --r 2 --w 2
write before
program=$new
for node in S1 S2 S3 S4; do
  on ring kill "$node"
  write "without-$node"
  on ring start "$node"
  [ "$(readlink "/proc/$(cat "$dir/$node/pid")/exe")" = "$new" ] || fail "$node has the old program"
  write "with-$node"
done

has_no_hints() { on ring status --json | jq -e 'all(.members[]; .load.hints == 0)'; }
until_ok has_no_hints
for key in "${keys[@]}"; do
  for client in old new; do
    found=$("${!client}" ring get "$key" --r 3 --timeout 60s --dir "$dir" 2> /dev/null | sort -u)
    [ "$found" = "value of $key" ] || fail "the $client client reads \`$found\` for $key"
  done
done
echo "4 nodes are upgraded, and the ring has all ${#keys[@]} keys"

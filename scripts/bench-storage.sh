#!/usr/bin/env bash
# Measures the disk engine with a state that is larger than memory: throughput, restarts, and a
# follower that needs a snapshot. One group has three replicas, and values have 1,000 bytes.
#
#   [NAME=VALUE ...] scripts/bench-storage.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   SMALL      the size of the small state in MB (100)
#   LARGE      the size of the large state in MB (10000)
#   MEMORY     the memory of each replica in MiB (512)
#   SHARDS     the number of shards (4)
#   DURATION   the seconds of one measurement (20)
#   ROUNDS     measurements of each state, in turn; the result is their median (5)
#   DATA       a directory on the disk to measure (target)
#
# The script needs jq. It also needs root, to put each replica into a control group: that limits
# the process together with the operating system's cache of its files.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
: "${SMALL:=100}" "${LARGE:=10000}" "${MEMORY:=512}" "${SHARDS:=4}" "${DURATION:=20}"
# shellcheck source=scripts/compare-common.sh
source "$(dirname "$0")/compare-common.sh"
need jq
cgroups=/sys/fs/cgroup limit=memory.max
[ ! -d $cgroups/memory ] || cgroups=$cgroups/memory limit=memory.limit_in_bytes
[ -w $cgroups ] || fail "cannot create control groups in $cgroups: run this script as root"
pid=
trap '[ -z "$pid" ] || kill -CONT "$pid" 2> /dev/null || true; stop_servers
  rm -rf "$dir"; rmdir "$cgroups"/shardlab-$$-* 2> /dev/null' EXIT

status() { "$SHARDLAB" cluster status "$1" --json | jq -er ".nodes[0].$2"; }

peak_memory() { awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$(status "$1" status.pid)/status"; }

cgroup_of() { echo "$cgroups/shardlab-$$-${SHARDLAB_DIR##*/}-$1"; }

confine() {
  mkdir -p "$(cgroup_of "$1")"
  echo $((MEMORY << 20)) > "$(cgroup_of "$1")/$limit"
  status "$1" status.pid > "$(cgroup_of "$1")/cgroup.procs"
}

# Runs `shardlab bench` on a state of this many MB.
run_bench() {
  local size=$1
  shift
  "$SHARDLAB" bench --keys $((size * 1000)) --value-size 1000 --json "$dir/bench.json" "$@" \
    > /dev/null 2> "$dir/bench.log" || fail "$(tail -n 1 "$dir/bench.log")"
}

load() { run_bench "$1" --warm-up 0s --for 100ms; }

# Like `run_bench`, and prints the results in one line.
bench() {
  run_bench "$@"
  jq -r '[.reads, .writes] | map(select(.completed > 0)) as $all
    | "\($all | map(.per_second) | add | round) operations/s, "
    + "p99 \($all | map(.latency_us.p99) | max / 1000) ms, "
    + "p99.9 \($all | map(.latency_us["p99.9"]) | max / 1000) ms, "
    + "\($all | map(.timed_out + .refused + .unknown) | add) failed"' "$dir/bench.json"
}

# Waits until a node has applied all that the leader has applied now.
wait_until_current() {
  local goal
  goal=$(status g1-leader status.log.applied)
  until [ "$(status "$1" status.log.applied 2> /dev/null || true)" -ge "$goal" ] 2> /dev/null; do
    [ -n "$(cat "$(cgroup_of "$1")/cgroup.procs")" ] ||
      fail "$1 has exited: if \`dmesg\` shows that it ran out of memory, raise MEMORY"
    sleep 0.05
  done
}

# Stops a node with this command, and prints the seconds from its start until it is current.
time_restart() {
  "$SHARDLAB" cluster "$1" "$2" > /dev/null
  local start=$EPOCHREALTIME
  "$SHARDLAB" cluster restart "$2" > /dev/null
  confine "$2"
  wait_until_current "$2"
  seconds_since "$start"
}

# Prints the operations per second on the state of this many MB, of which half are reads.
throughput() {
  SHARDLAB_DIR=$dir/$1 run_bench "$1" --no-load --warm-up 1s --for "${DURATION}s"
  jq '.reads.per_second + .writes.per_second' "$dir/bench.json"
}

for size in "$SMALL" "$LARGE"; do
  SHARDLAB_DIR=$dir/$size
  start_group --memory "${MEMORY}MiB"
  for node in g1-1 g1-2 g1-3; do confine $node; done
  start=$EPOCHREALTIME
  load "$size"
  echo "$size MB: loaded in $(seconds_since "$start") s"
done
echo "| median of $ROUNDS rounds | $LARGE MB | $SMALL MB | ratio |"
compare "operations per second" "throughput $LARGE" "throughput $SMALL"
for size in "$SMALL" "$LARGE"; do
  SHARDLAB_DIR=$dir/$size
  echo "$size MB: g1-1 has $(du -cm "$SHARDLAB_DIR"/g1-1/disk/state-* | tail -n 1 | cut -f 1) MiB"
  for node in g1-1 g1-2 g1-3; do
    wait_until_current $node
    echo "  peak memory of $node: $(peak_memory $node) MiB"
  done
done

follower=g1-1
[ "$(status g1-leader name)" != $follower ] || follower=g1-2
echo "restart after kill -9: $(time_restart kill $follower) s"
echo "restart after a stop: $(time_restart stop $follower) s"

# The follower misses more than the leader keeps of its log. It is only paused, with a full cache:
# that is the worst case for its memory.
run_bench "$LARGE" --no-load --zipf --warm-up 0s --for 10s
pid=$(status $follower status.pid)
kill -STOP "$pid"
load $((MEMORY / 2))
writes=("$LARGE" --no-load --zipf --reads 0 --rate 1000 --for 10s)
echo "1,000 writes/s without a snapshot: $(bench "${writes[@]}")"
start=$EPOCHREALTIME
kill -CONT "$pid"
echo "1,000 writes/s during a snapshot:  $(bench "${writes[@]}")"
wait_until_current $follower
echo "the follower has received $LARGE MB in $(seconds_since "$start") s"
echo "its peak memory: $(peak_memory $follower) MiB; the leader's: $(peak_memory g1-leader) MiB"

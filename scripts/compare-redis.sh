#!/usr/bin/env bash
# Compares a shardlab group of three replicas with a single Redis server on the same disk. Both sync
# every write before they acknowledge it. Also compares memcached clients with the native client.
#
#   [NAME=VALUE ...] scripts/compare-redis.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   SHARDS     the number of shards (16)
#   ROUNDS     measurements of each case; the result is their median (5)
#   REQUESTS   requests in a measurement of Redis clients; four times as many with -P 16 (200000)
#   DURATION   seconds for a measurement of memcached or native clients (10)
#   CLIENTS    connections (64)
#   KEYS       keys of the Redis and native clients (10000)
#   DATA       a directory on the disk to measure (target)
#   REDIS_PORT the port of the Redis server (6378)
#
# All clients write values of 256 bytes. Redis and memcached clients use the leader of the group.
# The two sides of a case run one after the other, and each round reverses their order.
#
# The script needs Debian's packages redis-server, redis-tools, libmemcached-tools and jq.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
source "$(dirname "$0")/bench-common.sh"
for tool in redis-server redis-benchmark memcaslap jq; do
  command -v "$tool" > /dev/null || fail "\`$tool\` is missing: see --help for the packages"
done
: "${SHARDS:=16}" "${ROUNDS:=5}" "${REQUESTS:=200000}" "${DURATION:=10}" "${CLIENTS:=64}"
: "${KEYS:=10000}" "${REDIS_PORT:=6378}"
servers=()
trap 'kill "${servers[@]}" 2> /dev/null || true; wait; rm -rf "$dir"' EXIT

# Waits until the last started server has printed a text to its log.
wait_for() {
  until grep -qs "$1" "$2"; do
    kill -0 "${servers[-1]}" 2> /dev/null || fail "a server did not start: $(tail -n 1 "$2")"
    sleep 0.1
  done
}

redis-server --bind 127.0.0.1 --port "$REDIS_PORT" --dir "$dir" --save '' \
  --appendonly yes --appendfsync always > "$dir/redis.log" 2>&1 &
servers+=($!)
wait_for 'Ready to accept' "$dir/redis.log"
"$SHARDLAB" cluster up --dir "$dir/cluster" --groups 1 --replicas 3 --shards "$SHARDS" \
  --any-ports > "$dir/cluster.log" 2>&1 &
servers+=($!)
wait_for ' is up: ' "$dir/cluster.log"

# Prints the address of the group's leader for a protocol.
leader() {
  "$SHARDLAB" cluster status g1-leader --json --dir "$dir/cluster" | jq -er ".nodes[0].$1"
}

# Each of the next functions runs one measurement, and prints the operations per second.

# redis-benchmark fails at the first reply that is an error.
redis_load() {
  local port=$1 test=$2 pipeline=$3
  redis-benchmark -p "$port" -t "$test" -P "$pipeline" -c "$CLIENTS" -d 256 -r "$KEYS" --csv \
    -n $((pipeline > 1 ? 4 * REQUESTS : REQUESTS)) > "$dir/load.log" 2>&1 ||
    fail "redis-benchmark failed: $(tail -n 1 "$dir/load.log")"
  tail -n 1 "$dir/load.log" | cut -d '"' -f 4
}

shardlab_redis() {
  local address
  address=$(leader redis)
  redis_load "${address##*:}" "$@"
}

# Half of the operations are reads. memcaslap chooses its keys itself, and counts errors as
# operations, but prints them.
shardlab_memcached() {
  printf 'key\n16 16 1\nvalue\n256 256 1\ncmd\n0 0.5\n1 0.5\n' > "$dir/memcaslap.cfg"
  memcaslap -s "$(leader memcached)" -F "$dir/memcaslap.cfg" -T 1 -c "$CLIENTS" -w 1k -o 0.9 \
    -t "${DURATION}s" > "$dir/load.log" 2>&1
  if grep -m 1 'ERROR\|^get_misses: [1-9]' "$dir/load.log" >&2; then fail "memcaslap failed"; fi
  sed -n 's/.* TPS: \([0-9]*\) .*/\1/p' "$dir/load.log"
}

shardlab_native() {
  "$SHARDLAB" bench --dir "$dir/cluster" --clients "$CLIENTS" --keys "$KEYS" --value-size 256 \
    --reads 50 --for "${DURATION}s" --warm-up 0s --json "$dir/bench.json" > /dev/null
  jq '.reads.per_second + .writes.per_second' "$dir/bench.json"
}

median() {
  sort -g "$1" |
    awk '{ all[NR] = $1 } END { print (all[int((NR + 1) / 2)] + all[int(NR / 2) + 1]) / 2 }'
}

# Measures a case in all rounds, and prints its row. The arguments are its name and two commands.
compare() {
  local name=$1 commands=("$2" "$3") round side rate
  rm -f "$dir"/rates-*
  for ((round = 0; round < ROUNDS; round++)); do
    for side in $((round % 2)) $((1 - round % 2)); do
      rate=$(${commands[side]})
      [[ $rate =~ ^[0-9.]+$ ]] || fail "\`${commands[side]}\` reported no rate"
      echo "$rate" >> "$dir/rates-$side"
      echo "$name, round $((round + 1)): ${commands[side]}: $rate/s" >&2
    done
  done
  awk -v name="$name" -v ours="$(median "$dir/rates-0")" -v theirs="$(median "$dir/rates-1")" \
    'BEGIN { printf "| %s | %.0f | %.0f | %.2f |\n", name, ours, theirs, ours / theirs }'
}

echo "Operations per second; median of $ROUNDS rounds, $CLIENTS clients, $SHARDS shards."
printf '\n| case | shardlab | redis-server | ratio |\n|---|---:|---:|---:|\n'
# SET comes first, so that GET finds values.
for pipeline in 1 16; do
  for test in set get; do
    compare "${test^^} -P $pipeline" "shardlab_redis $test $pipeline" \
      "redis_load $REDIS_PORT $test $pipeline"
  done
done
printf '\n| case | memcached clients | native clients | ratio |\n|---|---:|---:|---:|\n'
compare "half reads, half writes" shardlab_memcached shardlab_native

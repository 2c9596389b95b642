#!/usr/bin/env bash
# Compares a shardlab group of three replicas with a Redis primary that has two replicas, and with a
# single Redis server. All use one disk and sync every write, but Redis does not wait for its
# replicas. Also compares memcached clients with the native client.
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
#   REDIS_PORT the first of four ports for the Redis servers (6374)
#
# All clients write values of 256 bytes. Redis and memcached clients use the leader of the group.
# The sides of a case run one after the other, and each round changes their order.
#
# The script needs Debian's packages redis-server, redis-tools, libmemcached-tools and jq.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
# shellcheck source=scripts/compare-common.sh
source "$(dirname "$0")/compare-common.sh"
need redis-server redis-benchmark memcaslap jq
: "${REDIS_PORT:=6374}"

# The arguments are the text that says that the server is ready, its port, and further options.
start_redis() {
  mkdir "$dir/$2"
  start_server "$1" redis-server --bind 127.0.0.1 --port "$2" --dir "$dir/$2" --save '' \
    --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 "${@:3}"
}

primary=$((REDIS_PORT + 1))
start_redis 'Ready to accept' "$REDIS_PORT"
start_redis 'Ready to accept' $primary --min-replicas-to-write 2
for replica in 1 2; do
  start_redis 'AOF rewrite finished' $((primary + replica)) --replicaof 127.0.0.1 $primary
done
start_group --replicas 3

# Half of the operations are reads. memcaslap chooses its keys itself, and counts errors as
# operations, but prints them.
shardlab_memcached() {
  printf 'key\n16 16 1\nvalue\n256 256 1\ncmd\n0 0.5\n1 0.5\n' > "$dir/memcaslap.cfg"
  memcaslap -s "$(leader memcached)" -F "$dir/memcaslap.cfg" -T 1 -c "$CLIENTS" -w 1k -o 0.9 \
    -t "${DURATION}s" > "$dir/load.log" 2>&1
  if grep -m 1 'ERROR\|^get_misses: [1-9]' "$dir/load.log" >&2; then fail "memcaslap failed"; fi
  sed -n 's/.* TPS: \([0-9]*\) .*/\1/p' "$dir/load.log"
}

echo "Operations per second; median of $ROUNDS rounds, $CLIENTS clients, $SHARDS shards."
printf '\n| case | shardlab | Redis with replicas | ratio | single Redis | ratio |\n'
echo '|---|---:|---:|---:|---:|---:|'
# SET comes first, so that GET finds values.
for pipeline in 1 16; do
  for test in set get; do
    compare "${test^^} -P $pipeline" "shardlab_redis $test $pipeline" \
      "redis_load $primary $test $pipeline" "redis_load $REDIS_PORT $test $pipeline"
  done
done
printf '\n| case | memcached clients | native clients | ratio |\n|---|---:|---:|---:|\n'
compare "half reads, half writes" shardlab_memcached "shardlab_native 50"

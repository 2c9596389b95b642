#!/usr/bin/env bash
# Measures how a new follower catches up over a slow link: `scripts/bench-links.sh`.
# Needs Linux, `ip`, `tc` and permission to create namespaces.
#
# ENGINES, MBITS and LOADS list the cases. A load is the percentage of the link that the clients'
# values take. The state has KEYS values of VALUE bytes, and 1 MiB of changes for watchers.
set -euo pipefail
# shellcheck source=scripts/bench-common.sh
. "$(dirname "$0")/bench-common.sh"
SHARDLAB=$(realpath "$SHARDLAB")
export SHARDLAB

if [ $# -eq 0 ]; then
  echo "| engine | Mbit/s | load | seconds | on the link | state | written meanwhile | ratio |"
  echo "|---|--:|--:|--:|--:|--:|--:|--:|"
  for engine in ${ENGINES:-memory disk}; do
    for mbit in ${MBITS:-4 20}; do
      for load in ${LOADS:-0 25}; do
        # The nodes end with their namespace of processes.
        unshare -rnmpf --mount-proc --kill-child "$0" "$engine" "$mbit" "$load"
      done
    done
  done
  exit
fi

[ $$ -eq 1 ] || fail "this script takes no arguments"
engine=$1 mbit=$2 load=$3 keys=${KEYS:-3000} value=${VALUE:-4000}
trap 'kill -9 -1 2> /dev/null; rm -rf "$dir"' EXIT
cd "$dir"
mount -t tmpfs none /run
ip netns add far
ip link add near type veth peer name far netns far
ip -batch - <<< $'link set lo up\naddr add 10.0.0.1/24 dev near\nlink set near up'
ip -n far -batch - <<< $'link set lo up\naddr add 10.0.0.2/24 dev far\nlink set far up'
unset SHARDLAB_DIR
SHARDLAB_SECRET=$(head -c 24 /dev/urandom | base64 | tee secret)
export SHARDLAB_SECRET SHARDLAB_ENDPOINT=10.0.0.1:7001
{
  printf 'cluster = 7\nshards = 1\nsecret_file = "secret"\n'
  [ "$engine" = memory ] || printf '[storage]\nmemory = "64 MiB"\n'
  printf '[[node]]\nname = "%s"\naddress = "%s"\n' \
    m1 10.0.0.1:7001 g1-1 10.0.0.1:7101 g1-2 10.0.0.1:7102 g1-3 10.0.0.2:7103
} > cluster.toml

# Starts a node, after the remaining words.
start() { ("${@:2}" "$SHARDLAB" node start --config cluster.toml --name "$1" 2> "$1.log" &); }
bench() { "$SHARDLAB" bench --keys "$keys" --value-size "$value" --clients 8 --warm-up 0s "$@"; }
# The applied index of a node, or 0. The question does not cross the link.
applied() {
  { "${@:3}" "$SHARDLAB" cluster status "$1" --endpoint "$2" 2> /dev/null || true; } |
    awk -v node="$1" '$1 == node { applied = $9 } END { print applied + 0 }'
}

for node in m1 g1-1 g1-2; do start $node; done
until "$SHARDLAB" cluster join 1 > setup.log 2>&1; do
  [ $SECONDS -lt 60 ] || fail "$(tail -n 1 setup.log)"
  sleep 0.2
done
bench --reads 100 --rate 10 --for 1s > setup.log 2>&1 || fail "$(tail -n 1 setup.log)"
tc qdisc add dev near root tbf rate "${mbit}mbit" burst 32k latency 50ms
rate=$(((mbit * 1250 * load + value - 1) / value))
[ $((rate * value)) -lt $((mbit * 125000)) ] || fail "$rate values a second exceed the link"
[ "$rate" -eq 0 ] || (bench --no-load --reads 0 --rate "$rate" --for 1000s > load.log 2>&1 &)
began=$EPOCHREALTIME first=$(applied g1-1 10.0.0.1:7101)
start g1-3 ip netns exec far
while sleep 0.5; do
  latest=$(applied g1-1 10.0.0.1:7101)
  [ "$(applied g1-3 10.0.0.2:7103 ip netns exec far)" -lt "$((latest + !latest))" ] || break
  [ $SECONDS -lt 600 ] || fail "the follower has not caught up"
done
[ -z "${VERBOSE:-}" ] || grep -h 'transfer\|event' g1-?.log >&2
tc -s qdisc show dev near | awk -v name="$engine | $mbit | $load % | $(seconds_since "$began")" \
  -v state=$((keys * value + (1 << 20))) -v written=$(((latest - first) * value)) '/Sent/ {
    printf "| %s | %.1f MB | %.1f MB | %.1f MB | %.2f |\n",
      name, $2 / 1e6, state / 1e6, written / 1e6, ($2 - written) / state }'

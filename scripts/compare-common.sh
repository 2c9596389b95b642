# shellcheck shell=bash
# What the comparisons share: the loads, and rounds in which the sides take turns.
# shellcheck source=scripts/bench-common.sh
source "$(dirname "$0")/bench-common.sh"

: "${SHARDS:=16}" "${ROUNDS:=5}" "${REQUESTS:=200000}" "${DURATION:=10}" "${CLIENTS:=64}"
: "${KEYS:=10000}"
servers=()
stop_servers() { kill "${servers[@]}" 2> /dev/null || true; wait; servers=(); }
trap 'stop_servers; rm -rf "$dir"' EXIT

need() {
  for tool; do
    command -v "$tool" > /dev/null || fail "\`$tool\` is missing: see --help for the packages"
  done
}

# Starts a command in the background, and waits until it has printed a text.
start_server() {
  local text=$1 log
  log=$(mktemp "$dir/log.XXXXXX")
  "${@:2}" < /dev/null > "$log" 2>&1 &
  servers+=($!)
  until grep -qs "$text" "$log"; do
    kill -0 $! 2> /dev/null || fail "a server did not start: $(tail -n 1 "$log")"
    sleep 0.1
  done
}

# Starts a group of three replicas, with these further options of `cluster up`.
start_group() {
  start_server ' is up: ' "$SHARDLAB" cluster up --groups 1 --shards "$SHARDS" --any-ports "$@"
}

# Prints the address of the group's leader for a protocol.
leader() {
  "$SHARDLAB" cluster status g1-leader --json | jq -er ".nodes[0].$1"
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

# The argument is the percentage of reads.
shardlab_native() {
  "$SHARDLAB" bench --clients "$CLIENTS" --keys "$KEYS" --value-size 256 --reads "$1" \
    --for "${DURATION}s" --warm-up 0s --json "$dir/bench.json" > "$dir/load.log" 2>&1 ||
    fail "bench failed: $(tail -n 1 "$dir/load.log")"
  jq '.reads.per_second + .writes.per_second' "$dir/bench.json"
}

median() {
  sort -g "$1" |
    awk '{ all[NR] = $1 } END { print (all[int((NR + 1) / 2)] + all[int(NR / 2) + 1]) / 2 }'
}

# Measures a case in all rounds, and prints its row. The arguments are its name and a command for
# each side. Each side after the first is followed by the ratio of the first to it.
compare() {
  local name=$1 commands=("${@:2}") round turn side rate
  rm -f "$dir"/rates-*
  for ((round = 0; round < ROUNDS; round++)); do
    for turn in "${!commands[@]}"; do
      side=$(((round + turn) % ${#commands[@]}))
      rate=$(${commands[side]})
      [[ $rate =~ ^[0-9.]+$ ]] || fail "\`${commands[side]}\` reported no rate"
      echo "$rate" >> "$dir/rates-$side"
      echo "$name, round $((round + 1)): ${commands[side]}: $rate/s" >&2
    done
  done
  for side in "${!commands[@]}"; do median "$dir/rates-$side"; done | awk -v name="$name" '
    NR == 1 { first = $1; printf "| %s | %.0f |", name, $1 }
    NR > 1 { printf " %.0f | %.2f |", $1, first / $1 }
    END { print "" }'
}

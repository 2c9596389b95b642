# shellcheck shell=bash
# What the benchmark scripts share: the program, a directory, and one cluster in it.

fail() { echo "$(basename "$0" .sh): $*" >&2; exit 1; }

root=$(dirname "$0")/..
target=${CARGO_TARGET_DIR:-$root/target}
if [ -z "${SHARDLAB:-}" ]; then
  (cd "$root" && cargo build --profile dist --features net --package shardlab-cli --bin shardlab)
  SHARDLAB=$target/dist/shardlab
fi
mkdir -p "${DATA:=$target}"
dir=$(mktemp -d "$(realpath "$DATA")/bench.XXXXXX")
export SHARDLAB_DIR=$dir/cluster
up=
trap 'stop_cluster; rm -rf "$dir"' EXIT

# Runs `cluster up` or `ring up`, and waits until the nodes are up.
start_store() {
  "$SHARDLAB" "$@" < /dev/null > "$dir/up.log" 2>&1 &
  up=$!
  until grep -qs ' is up: ' "$dir/up.log"; do
    kill -0 "$up" 2> /dev/null || fail "the cluster did not start: $(tail -n 1 "$dir/up.log")"
    sleep 0.1
  done
}

# Starts a new cluster with these options of `cluster up`.
start_cluster() {
  start_store cluster up "$@"
  # Waits until the groups have their shards.
  "$SHARDLAB" kv scan --limit 1 > /dev/null
}

stop_cluster() {
  [ -z "$up" ] || { kill "$up" 2> /dev/null && wait "$up"; } || true
  up=
  rm -rf "$SHARDLAB_DIR" "$dir/up.log"
}

seconds_since() { awk -v start="$1" -v now="$EPOCHREALTIME" 'BEGIN { printf "%.2f", now - start }'; }

# shellcheck shell=bash
# What the scripts for clusters of other releases share. They use only commands that the previous
# release has. The caller sets `program`; `work` is a new directory, which is removed at the end.

fail() {
  echo "$(basename "$0" .sh): $*" >&2
  exit 1
}

# Not under TMPDIR: clusters record some absolute paths, and the paths must tell nothing.
work=$(mktemp -d /tmp/shardlab.XXXXXX)
up=
unset SHARDLAB_DIR SHARDLAB_ENDPOINT SHARDLAB_SECRET
export SHARDLAB_ANY_PORTS=true
trap 'kill_all; rm -rf "$work"' EXIT

# Runs the program on the cluster or ring in `dir`.
on() { "${program:?}" "$@" --dir "${dir:?}"; }

# Repeats a command until it succeeds.
until_ok() {
  local deadline=$((SECONDS + 120))
  until "$@" > /dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out: $*"
    sleep 0.1
  done
}

# Runs `cluster up` or `ring up` in the background, and waits until the nodes are up.
start() {
  : > "$work/up.log"
  "$program" "$@" --dir "$dir" < /dev/null >> "$work/up.log" 2>&1 &
  up=$!
  until grep -q ' is up: ' "$work/up.log"; do
    kill -0 "$up" 2> /dev/null || fail "the nodes did not start: $(tail -n 1 "$work/up.log")"
    sleep 0.1
  done
}

# Kills all processes, as a power failure would. A node holds the lock on `pid` while it runs.
kill_all() {
  [ -z "$up" ] || { kill -KILL "$up" && wait "$up"; } 2> /dev/null || true
  up=
  local pid
  for pid in "$work"/*/*/pid; do
    [ -e "$pid" ] || continue
    flock --nonblock --shared "$pid" true || kill -KILL "$(cat "$pid")"
    flock --shared "$pid" true
  done
}

#!/usr/bin/env bash
# Lets a release write small clusters, backups and rings, and saves them with their content as
# this release reports it. tests/stored/README.md describes the result.
#
# Usage: scripts/stored/record-clusters.sh PROGRAM OUT_DIR
#
# Needs redis-cli.
set -euo pipefail
# shellcheck source=scripts/stored/cluster-common.sh
. "$(dirname "$0")/cluster-common.sh"
[ $# -eq 2 ] || fail "usage: $0 PROGRAM OUT_DIR"
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")

# Writes keys with each kind of command. Each round has keys of its own, and changes shared ones.
write() {
  local round=$1 nth
  {
    for nth in $(seq 20); do
      echo "put $round/$nth 'value $nth'"
      echo "append shared/$((nth % 7)) $round$nth,"
    done
    echo "put '{tag}.$round' 'grüße, 世界'"
    echo "put $round/empty ''"
    echo "cas $round/1 by-value --expect 'value 1'"
    echo "cas $round/2 by-version --version 1"
    echo "cas $round/new created --absent"
    echo "delete $round/3"
    echo "delete $round/4"
    echo "put $round/4 again"
  } | on kv shell > /dev/null
  ! on kv cas "$round/5" refused --version 9 2> /dev/null || fail "a false condition held"
}

# Writes enough for a snapshot in each group. The values compress well, and are deleted again.
fill() {
  local nth large
  large=$(printf '%0100000d' 0)
  for nth in $(seq 60); do
    echo "put filler/$nth $large"
    echo "delete filler/$nth"
  done | on kv shell > /dev/null
}

# These commands of Redis have entries of their own in the log.
redis() {
  local port
  port=$(sed -n 's/^redis = ".*:\([0-9]*\)"/\1/p' "$dir/cluster.toml" | head -n 1)
  redis-cli -e -p "$port" "$@" > /dev/null
}
write_further() {
  until_ok redis setrange further/range 0 abcdef
  redis setrange further/range 2 XY
  redis incrbyfloat further/float 1.5
  redis msetnx '{further}.from' moved '{further}.equal' old
  redis rename '{further}.from' '{further}.to'
  redis set '{further}.equal' new ifeq old
  redis set '{further}.equal' refused ifeq old
  redis expire further/range 1 xx
}

# Saves key, version and value of each key. A refused `cas` names the version.
expect() {
  local key value version
  on kv scan | while IFS=$'\t' read -r key value; do
    version=$(on kv cas "$key" none --version 999999 2>&1 | grep -o 'version [0-9]*' | tail -n 1) || true
    printf '%s\t%s\t%s\n' "$key" "${version#version }" "$value"
  done > "$out/$(basename "$dir").tsv"
}

# Kills the nodes, and packs their files.
save() {
  kill_all
  tar -C "$dir" --exclude=log --exclude=pid --sort=name --owner=0 --group=0 --numeric-owner -c . |
    gzip -9 -n > "$out/$(basename "$dir").tar.gz"
}

has_file() { compgen -G "$dir/$1" > /dev/null; }

# Snapshots with a log after them, a secret, TLS, a replaced server, and a server that is behind.
record_secured() {
  dir=$work/$1
  mkdir "$dir"
  echo 'a secret that is no secret' > "$dir/secret"
  start cluster up --groups 2 --shards 8 --secret-file "$dir/secret" "${@:2}"
  write first
  fill
  write second
  on cluster replace g2-2 > /dev/null
  on cluster kill g1-1 > /dev/null
  write third
  has_file 'g1-2/disk/s[nt]a*' || fail "$1 has no snapshot"
  expect
}

record_secured memory --tls --grpc
on cluster backup "$out/memory.backup" > /dev/null
save
record_secured disk --memory 64MiB --tls-all
# Group 1 loses its majority. Its last server has every write, because g1-1 was already down. The
# backup records the version of each shard, and a doubt about those of this group.
on cluster kill g1-2 > /dev/null
until_ok on cluster recover "$out/disk.backup"
save

# Shards that have moved, one that its source has frozen, and one that its target waits for. The
# controller has a snapshot too: it needs many sessions for that.
dir=$work/moving
start cluster up --groups 3 --replicas 1 --shards 6
write first
on cluster leave 1 > /dev/null
write second
on cluster join 1 > /dev/null
write third
until has_file 'm1/disk/snap-*'; do
  # On a busy machine, no write may complete in time. The sessions exist all the same.
  on bench --clients 4096 --keys 1 --reads 0 --warm-up 0s --for 2s > /dev/null 2>&1 || [ $? -eq 3 ]
done
fill
for shard in 0 1 2 3 4 5; do
  on cluster move "$shard" $((shard % 3 + 1)) > /dev/null
done
write fourth
write_further
expect
on cluster kill g3-1 > /dev/null
on cluster backup "$out/moving.partial" --partial --timeout 4s > /dev/null
on cluster move 0 3 --no-wait --force > /dev/null
on cluster move 2 2 --no-wait --force > /dev/null
owns() { on cluster status "$1" | grep -E "$2"; }
until_ok owns g1-1 '1 outgoing'
until_ok owns g2-1 '1 incoming'
save

# All groups have left, so each shard is frozen at its last owner.
dir=$work/no-groups
start cluster up --groups 1 --replicas 1 --shards 3
write flushed
until_ok redis flushall
write first
expect
on cluster leave 1 --force > /dev/null
until_ok owns g1-1 '3 outgoing'
save

# Siblings and a deleted key. With the disk engine, some of them are in a checkpoint.
record_ring() {
  local nth large
  dir=$work/$1
  start ring up --nodes 3 --n 3 --r 2 --w 3 "${@:2}"
  for nth in $(seq 10); do
    on ring put "key/$nth" "value $nth" > /dev/null
  done
  on ring put key/1 sibling --blind > /dev/null
  if [[ $* == *--memory* ]]; then
    large=$(printf '%0100000d' 0)
    for nth in $(seq 200); do
      on ring put filler "$large" > /dev/null
    done
    on ring delete filler > /dev/null
    has_file '*/disk/state*' || fail "$1 has no checkpoint"
  fi
  on ring put key/2 replaced > /dev/null
  on ring delete key/3 > /dev/null
  for nth in $(seq 10); do
    printf 'key/%s\t%s\n' "$nth" "$(on ring get "key/$nth" 2> /dev/null | sort | paste -s)"
  done > "$out/$1.tsv"
}

record_ring ring
on ring backup "$out/ring.ring-backup" > /dev/null
save
record_ring disk-ring --memory 64MiB --tls-all
save

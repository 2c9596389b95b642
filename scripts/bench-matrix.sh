#!/usr/bin/env bash
# Times 1,000 operations (get, put and delete, equally often) on clusters of several shapes, with 1,
# 3 and 5 workers that each execute that many. Then checks the replies to 2,000 operations against
# a map.
#
#   [NAME=VALUE ...] scripts/bench-matrix.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   ENGINE     memory or disk (disk)
#   DATA       a directory on the disk to measure (target)
#
# Each shard has a group of its own. A worker is a `shardlab kv shell`, and its time includes its
# start. The figures in parentheses were published for a similar store on a laptop from 2018.
set -euo pipefail
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
source "$(dirname "$0")/bench-common.sh"
: "${ENGINE:=disk}"

# Prints the commands of a worker. Workers share 100 keys.
commands() {
  awk -v seed="$1" 'BEGIN {
    srand(seed)
    for (n = 0; n < 1000; n++) {
      key = "k" int(rand() * 100)
      print n % 3 == 0 ? "put " key " " n : n % 3 == 1 ? "get " key : "delete " key
    }
  }'
}

# Prints the seconds until this many workers are done.
time_workers() {
  local start=$EPOCHREALTIME workers=()
  for worker in $(seq "$1"); do
    # An absent key is an error of the shell, and the only expected one.
    commands "$worker" | { "$SHARDLAB" kv shell 2> "$dir/errors-$worker" > /dev/null || true; } &
    workers+=($!)
  done
  wait "${workers[@]}"
  seconds_since "$start"
  ! grep -hv 'is absent' "$dir"/errors-* >&2 || fail "operations have failed"
}

printf '%-18s %18s %18s %18s\n' "shards x replicas" "1 worker" "3 workers" "5 workers"
while read -r shards replicas published; do
  start_cluster --groups "$shards" --shards "$shards" --replicas "$replicas" --engine "$ENGINE"
  read -ra published <<< "$published"
  row=()
  for column in 0 1 2; do
    seconds=$(time_workers $((2 * column + 1)))
    row+=("$seconds s (${published[column]} s)")
  done
  printf '%-18s %18s %18s %18s\n' "$shards x $replicas" "${row[@]}"
  stop_cluster
done <<'END'
5 5 116 269 443
5 3 88 201 286
1 5 111 307 462
3 3 90 222 319
END

# 1,000 entries, and then 15 % puts, 35 % deletes, 40 % gets of present and 10 % of absent keys.
awk -v expected="$dir/expected" -v absent="$dir/absent" '
  function put(key) { print "put", key, ++value; map[key] = value; print "version", ++version[key] > expected }
  function present(key) { do key = "k" int(rand() * 1000); while (!(key in map)); return key }
  BEGIN {
    srand(1)
    for (n = 0; n < 1000; n++) put("k" n)
    for (n = 0; n < 1000; n++) {
      draw = rand()
      if (draw < 0.15) put("k" int(rand() * 1000))
      else if (draw < 0.5) { key = present(); print "delete", key; delete map[key]; version[key] = 0 }
      else if (draw < 0.9) { key = present(); print "get", key; print map[key] > expected }
      else { print "get", "none" n; print "none" n > absent }
    }
  }' > "$dir/sanity"
start_cluster --groups 3 --shards 3 --engine "$ENGINE"
"$SHARDLAB" kv shell < "$dir/sanity" > "$dir/replies" 2> "$dir/errors" || true
cmp "$dir/expected" "$dir/replies" || fail "replies differ from the map"
sed 's/.*`\(.*\)` is absent.*/\1/' "$dir/errors" | cmp "$dir/absent" - || fail "other keys are absent"
echo "sanity run: all $(wc -l < "$dir/sanity") operations agree with the map"

#!/usr/bin/env bash
# Times 1,000 operations (get, put and delete, equally often) on clusters of several shapes, with 1,
# 3 and 5 workers that each execute that many. Then checks the replies to 2,000 operations against
# a map.
#
#   [NAME=VALUE ...] scripts/bench-matrix.sh
#
#   SHARDLAB   the program to measure; by default the script builds it with `--profile dist`
#   ENGINE     memory or disk (disk)
#   CLIENTS    shell, python or both ("shell python")
#   PYTHON     a Python that has server/python; by default the script installs it temporarily
#   DATA       a directory on the disk to measure (target)
#
# Each shard has a group of its own. A worker is a `shardlab kv shell` or a Python process, and its
# time includes its start. The figures in parentheses were published for a similar
# store on a laptop from 2018.
set -euo pipefail
export LC_ALL=C

[ $# -eq 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0"; exit 2; }
source "$(dirname "$0")/bench-common.sh"
: "${ENGINE:=disk}" "${CLIENTS:=shell python}"
options=(--engine "$ENGINE")
for client in $CLIENTS; do
  case $client in
    shell) ;;
    python)
      options+=(--grpc)
      if [ -z "${PYTHON:-}" ]; then
        python3 -m venv "$dir/python"
        PYTHON=$dir/python/bin/python
        "$PYTHON" -m pip install --quiet --disable-pip-version-check "$root/server/python"
      fi ;;
    *) fail "CLIENTS has \`$client\`: use shell or python" ;;
  esac
done

# Executes the commands on the standard input with $client.
run_worker() {
  case $client in
    shell) "$SHARDLAB" kv shell ;;
    python)
      "$PYTHON" "$root/scripts/bench_worker.py" "$(sed -n 's/^gRPC clients: //p' "$dir/up.log")" ;;
  esac
}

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
    commands "$worker" | { run_worker 2> "$dir/errors-$worker" > /dev/null || true; } &
    workers+=($!)
  done
  wait "${workers[@]}"
  seconds_since "$start"
  ! grep -hv 'is absent' "$dir"/errors-* >&2 || fail "operations have failed"
}

printf '%-18s %-7s %18s %18s %18s\n' "shards x replicas" client "1 worker" "3 workers" "5 workers"
while read -r shards replicas published; do
  start_cluster --groups "$shards" --shards "$shards" --replicas "$replicas" "${options[@]}"
  read -ra published <<< "$published"
  for client in $CLIENTS; do
    row=()
    for column in 0 1 2; do
      seconds=$(time_workers $((2 * column + 1)))
      row+=("$seconds s (${published[column]} s)")
    done
    printf '%-18s %-7s %18s %18s %18s\n' "$shards x $replicas" "$client" "${row[@]}"
  done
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
for client in $CLIENTS; do
  start_cluster --groups 3 --shards 3 "${options[@]}"
  run_worker < "$dir/sanity" > "$dir/replies" 2> "$dir/errors" || true
  cmp "$dir/expected" "$dir/replies" || fail "replies differ from the map"
  sed 's/.*`\(.*\)` is absent.*/\1/' "$dir/errors" | cmp "$dir/absent" - ||
    fail "other keys are absent"
  echo "sanity run, $client: all $(wc -l < "$dir/sanity") operations agree with the map"
  stop_cluster
done

#!/usr/bin/env bash
# Compares the real nodes of two programs, each with its own clients and a group of three replicas.
#
#   [NAME=VALUE ...] scripts/compare-builds.sh OLD_PROGRAM NEW_PROGRAM [requests|catch-up|ring]
#
# `requests` has the loads and the variables of compare-redis.sh. `catch-up` times `cluster replace`
# of a follower, with the disk engine and values of 1,000 bytes. `ring` writes to five nodes in three
# zones. By default, all run.
#
#   STATE    the size of the state for `catch-up` in MB (300)
#   MEMORY   the memory of each replica for `catch-up` in MiB (128)
#
# The script needs Debian's packages redis-tools and jq.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

if [ $# -lt 2 ] || [[ ! ${*:3} =~ ^(requests|catch-up|ring)?$ ]]; then
  sed -n '2,/^set /s/^# \?//p' "$0"
  exit 2
fi
declare -A programs=([old]=$1 [new]=$2)
SHARDLAB=$2
# shellcheck source=scripts/compare-common.sh
source "$(dirname "$0")/compare-common.sh"
need redis-benchmark jq
: "${STATE:=300}" "${MEMORY:=128}"

# Runs a function with the program and the cluster of one side.
on() { SHARDLAB=${programs[$1]} SHARDLAB_DIR=$dir/$1 "${@:2}"; }
compare_both() { compare "$1" "on new $2" "on old $2"; }

start_ring() { start_server ' is up: ' "$SHARDLAB" ring up --nodes 5 --zones 3; }

start_with_state() {
  start_group --memory "${MEMORY}MiB"
  "$SHARDLAB" bench --keys $((STATE * 1000)) --value-size 1000 --warm-up 0s --for 5s --zipf \
    > /dev/null
}

# Prints the MB per second.
replace_follower() {
  local follower start
  follower=$("$SHARDLAB" cluster members 1 | grep -o 'g1-[0-9]*' | grep -vxm 1 "$(leader name)")
  start=$EPOCHREALTIME
  "$SHARDLAB" cluster replace "$follower" > /dev/null
  awk -v seconds="$(seconds_since "$start")" -v state="$STATE" 'BEGIN { print state / seconds }'
}

printf '| median of %s rounds | new | old | ratio |\n|---|---:|---:|---:|\n' "$ROUNDS"
if [ "${3:-requests}" = requests ]; then
  for side in old new; do on $side start_group; done
  compare_both "native writes" "shardlab_native 0"
  compare_both "native reads" "shardlab_native 100"
  for pipeline in 1 16; do
    for test in set get; do
      compare_both "${test^^} -P $pipeline" "shardlab_redis $test $pipeline"
    done
  done
  stop_servers
  rm -rf "$dir"/{old,new}
fi
if [ "${3:-catch-up}" = catch-up ]; then
  for side in old new; do on $side start_with_state; done
  compare_both "MB/s to an empty follower" replace_follower
  stop_servers
  rm -rf "$dir"/{old,new}
fi
if [ "${3:-ring}" = ring ]; then
  for side in old new; do on $side start_ring; done
  compare_both "writes to a ring" "shardlab_native 0"
fi

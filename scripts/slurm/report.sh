#!/usr/bin/env bash
# The job that follows the array of submit.sh: report.sh DIRECTORY PARTITIONS SEEDS
set -u
shopt -s nullglob
directory=$1 partitions=$2 seeds=$3

code=3 results=("$directory"/part-*.json)
if [ ${#results[@]} -gt 0 ]; then
  "$directory/shardlab" report "${results[@]}" --seeds "$seeds"
  code=$?
fi
for part in $(seq "$partitions"); do
  [ ! -f "$directory/part-$part.done" ] || continue
  echo "UNFINISHED: partition $part/$partitions; see part-$part.txt, and submit the campaign again"
  [ $code -ne 0 ] || code=3
done
exit $code

#!/usr/bin/env bash
# Submits a campaign for `scripts/stress.sh --slurm`, which has checked the numbers.
#
#   submit.sh DIRECTORY PROGRAM PARTITIONS SEEDS FROM COUNT SBATCH-OPTION... RUN-ARGUMENT...
#
# FROM may be empty. COUNT is the number of options for `sbatch`.
set -euo pipefail
die() { echo "stress: $*" >&2; exit 2; }

directory=$1 program=$2 partitions=$3 seeds=$4 from=$5 count=$6
shift 6
sbatch_options=("${@:1:count}")
shift "$count"
here=$(cd "$(dirname "$0")" && pwd)
[[ $directory != *[%\\]* ]] || die "Slurm would expand the \`%\` or \`\\\` in \`$directory\`; use another --dir"

program=$(command -v "$program") || die "cannot find the program that SHARDLAB names"
mkdir -p "$directory"
if [ -f "$directory/jobs" ] && [ -n "$(squeue -h -j "$(cat "$directory/jobs")" -o %i 2> /dev/null)" ]; then
  die "the campaign in \`$directory\` is still queued; wait, or run: scancel $(tr , ' ' < "$directory/jobs")"
fi

# A resumed campaign needs its seeds and its program again, even after a new build.
description="$partitions partitions, $seeds seeds, arguments:$(printf ' %q' "$@")"
if [ -f "$directory/campaign" ]; then
  { read -r first; read -r earlier; } < "$directory/campaign"
  if [ "$earlier" != "$description" ] || [ "${from:-$first}" != "$first" ]; then
    die "\`$directory\` has another campaign ($earlier, from seed $first); remove it, or use another --dir"
  fi
  cmp -s "$program" "$directory/shardlab" ||
    echo "stress: the program has changed; this campaign continues with its own copy"
else
  [ -z "$(ls -A "$directory")" ] || die "\`$directory\` has other files; use a new --dir"
  first=${from:-$(($(date +%s) * 1000))}
  cp "$program" "$directory/shardlab"
  printf '%s\n' "$first" "$description" > "$directory/campaign"
fi
directory=$(cd "$directory" && pwd)
range=$first..$((first + seeds))

unfinished=$(for part in $(seq "$partitions"); do
  [ -f "$directory/part-$part.done" ] || echo "$part"
done | paste -sd , -)
rm -f "$directory/report.txt"
array=""
if [ -n "$unfinished" ]; then
  array=$(sbatch --parsable --job-name shardlab --array "$unfinished" --open-mode append \
    --output "$directory/part-%a.txt" ${sbatch_options[@]+"${sbatch_options[@]}"} \
    "$here/partition.sh" "$directory" "$partitions" --seeds "$range" "$@") || die "\`sbatch\` has refused the array"
  array=${array%%;*}
  echo "$array" > "$directory/jobs"
fi
report=$(sbatch --parsable --job-name shardlab-report ${array:+--dependency "afterany:$array"} \
  --output "$directory/report.txt" ${sbatch_options[@]+"${sbatch_options[@]}"} --cpus-per-task 1 \
  "$here/report.sh" "$directory" "$partitions" "$range") || die "\`sbatch\` has refused the report"
echo "${array:+$array,}${report%%;*}" > "$directory/jobs"
echo "stress: seeds $range; submitted ${array:+the array $array and }the report ${report%%;*}"
echo "stress: the verdict will be in $directory/report.txt"

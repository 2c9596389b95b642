#!/usr/bin/env bash
# One task of the array that submit.sh makes: partition.sh DIRECTORY PARTITIONS RUN-ARGUMENT...
set -u
directory=$1 partitions=$2 part=$SLURM_ARRAY_TASK_ID
shift 2

# With a limit on failures, the runs would depend on the number of partitions.
defaults=(--max-failures=1000000000 "--jobs=${SLURM_CPUS_PER_TASK:-1}" "--save-to=$directory/failures" --quiet)
options=()
for option in "${defaults[@]}"; do
  [[ " $*" == *" ${option%%=*}"* || $option == --save-to=* && " $*" == *" --no-save"* ]] || options+=("$option")
done
"$directory/shardlab" run ${options[@]+"${options[@]}"} --partition "$part/$partitions" \
  --json "$directory/part-$part.json" --resume "$@" |
  awk '{ print; fflush() } /^CUT SHORT/ { is_cut = 1 } END { exit is_cut }'
code=${PIPESTATUS[0]} is_cut=${PIPESTATUS[1]}
# A failed run gives code 1, even if a full disk has then ended the campaign.
if [ "$code" -le 1 ] && [ "$is_cut" -eq 0 ]; then touch "$directory/part-$part.done"; fi
exit "$code"

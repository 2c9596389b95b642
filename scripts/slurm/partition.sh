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
  --json "$directory/part-$part.json" --resume "$@"
code=$?
# After any other code, the next submission has work to do.
if [ $code -le 1 ]; then touch "$directory/part-$part.done"; fi
exit $code

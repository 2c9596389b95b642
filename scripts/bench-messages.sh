#!/usr/bin/env bash
# Prints the instructions and the CPU time of a simulated message. It measures whole processes of
# `replay PLAN`, with all checks and the recording, for seeds 1 to 4 of three swarms.
#
#   scripts/bench-messages.sh [PROGRAM...]
#
# The default is the release build. Several programs take turns on the plans that the first prints,
# so name the oldest first. Needs valgrind.
set -euo pipefail
export LC_ALL=C
ROUNDS=9
TIMEFORMAT='%U %S'

command -v valgrind > /dev/null || { echo "error: install valgrind" >&2; exit 2; }
if [ $# -eq 0 ]; then
  cd "$(dirname "$0")/.."
  cargo build --release --quiet
  set -- "${CARGO_TARGET_DIR:-target}/release/shardlab"
fi
programs=("$@")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for swarm in swarm kv-swarm shard-swarm; do
  for seed in 1 2 3 4; do "$1" plan "$swarm" --seed "$seed" > "$work/$swarm-$seed.json"; done
done
replay_all() { for plan in "$work"/*.json; do "$@" replay "$plan"; done; }
sum() { awk '{ sum += $1 } END { printf "%.0f", sum }'; }

for nth in "${!programs[@]}"; do
  replay_all valgrind --tool=callgrind --quiet --callgrind-out-file="$work/profile-$nth.%p" \
    "${programs[nth]}" > "$work/output-$nth"
done
for _ in $(seq "$ROUNDS"); do
  for nth in "${!programs[@]}"; do
    { time replay_all "${programs[nth]}" > /dev/null; } 2>> "$work/times-$nth"
  done
done

echo "messages  instructions each  microseconds each  program"
for nth in "${!programs[@]}"; do
  messages=$(grep -o '[0-9]* messages,' "$work/output-$nth" | sum)
  instructions=$(sed -n 's/^summary: //p' "$work/profile-$nth".* | sum)
  median=$(awk -v n="$messages" '{ print ($1 + $2) * 1e6 / n }' "$work/times-$nth" |
    sort -g | sed -n "$((ROUNDS / 2 + 1))p")
  printf '%8d %18d %18.2f  %s\n' \
    "$messages" $((instructions / messages)) "$median" "${programs[nth]}"
done

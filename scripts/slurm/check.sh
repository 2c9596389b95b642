#!/usr/bin/env bash
# Checks `scripts/stress.sh --slurm` on a real Slurm with two nodes on this machine: a campaign that
# is cancelled halfway and submitted again must have the runs and the failures of one process.
#
#   SHARDLAB=PROGRAM scripts/slurm/check.sh
#
# It needs root, and Debian's slurmctld, slurmd and slurm-client.
set -euo pipefail
# This Slurm asks for no credentials, so it gets a network of its own. Its processes end with it.
[ $$ -eq 1 ] || exec unshare --net --pid --fork --kill-child --mount-proc "$0" "$@"
cd "$(dirname "$0")/../.."
fail() { echo "error: $*" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ip link set lo up
# Without a second address, Slurm cannot resolve any.
ip address add 127.0.0.2/8 dev lo
export SLURM_CONF=$work/slurm.conf
cat > "$SLURM_CONF" << EOF
ClusterName=check
SlurmctldHost=$(hostname -s)(127.0.0.1)
AuthType=auth/none
CredType=cred/none
ProctrackType=proctrack/pgid
TaskPlugin=task/none
SlurmdParameters=config_overrides
SchedulerParameters=sched_interval=1,batch_sched_delay=0
ReturnToService=2
MailProg=/bin/true
StateSaveLocation=$work/state
SlurmctldPidFile=$work/controller.pid
SlurmdPidFile=$work/%n.pid
SlurmdSpoolDir=$work/%n
NodeName=one NodeHostname=$(hostname -s) NodeAddr=127.0.0.1 Port=17001 CPUs=1
NodeName=two NodeHostname=$(hostname -s) NodeAddr=127.0.0.1 Port=17002 CPUs=1
PartitionName=all Nodes=one,two Default=YES
EOF
slurmctld -D > "$work/controller.log" 2>&1 &
for node in one two; do slurmd -D -N "$node" > "$work/$node.log" 2>&1 & done

await() {
  local what=$1
  shift
  for _ in $(seq 6000); do
    if "$@"; then return; fi
    sleep 0.1
  done
  tail "$work"/*.log >&2
  fail "waited in vain until $what"
}
is_idle() { [ "$(sinfo -h -t idle -o %D 2> /dev/null)" = 2 ]; }
has_no_jobs() { [ -z "$(squeue -h)" ]; }
runs_so_far() { cat "$campaign"/part-*.json 2> /dev/null | wc -l; }
is_halfway() { [ "$(runs_so_far)" -ge $((seeds / 3)) ] && compgen -G "$campaign/failures/*/story.txt" > /dev/null; }
await "both nodes are idle" is_idle

campaign="$work/my campaign" seeds=900 arguments=(chaos --bug commit-unclamped)
submit() { scripts/stress.sh --slurm 3 --dir "$campaign" --seeds $seeds "$@" -- "${arguments[@]}"; }
submit --from 0
if submit 2> "$work/refusal"; then fail "a campaign that still runs was submitted again"; fi
grep -q 'still queued' "$work/refusal"

await "a third of the runs and a saved failure are there" is_halfway
scancel "$(cut -d , -f 1 "$campaign/jobs")"
await "the first report is written" has_no_jobs
kept=$(runs_so_far)
[ "$kept" -lt $seeds ] || fail "the campaign ended before it was cancelled"
grep '^UNFINISHED' "$campaign/report.txt" || fail "the first report does not say that runs are missing"

submit
await "the second report is written" has_no_jobs
grep -h '^resumed' "$campaign"/part-*.txt || fail "no partition has resumed"
grep -q '^no runs are missing' "$campaign/report.txt" || fail "runs are missing: $(cat "$campaign/report.txt")"

"$SHARDLAB" run "${arguments[@]}" --seeds $seeds --max-failures $seeds --no-save --quiet \
  --json "$work/one.json" > "$work/one.txt" || [ $? -eq 1 ]
runs() { jq -r 'select(.digest) | [.scenario, .seed, .digest, .violation.check] | @tsv' "$@" | sort; }
diff <(runs "$work/one.json") <(runs "$campaign"/part-*.json)
diff <(tail -n 1 "$work/one.txt") <(tail -n 1 "$campaign/report.txt" | sed 's/^with [^:]*: //')

# A partition that has failed runs, and then cannot write its file, is not done.
mkdir "$work/full"
ln -s "$campaign/shardlab" "$work/full"
(trap '' XFSZ && ulimit -f 8 && SLURM_ARRAY_TASK_ID=1 scripts/slurm/partition.sh "$work/full" 1 \
  backup --bug commit-unclamped --no-save) | grep '^CUT SHORT' || [ $? -eq 1 ]
[ -s "$work/full/part-1.json" ] || fail "the partition with a small quota has not run"
[ ! -f "$work/full/part-1.done" ] || fail "a partition that was cut short counts as done"
echo "cancelled after $kept of $seeds runs; in the end, as in one process: $(tail -n 1 "$work/one.txt")"

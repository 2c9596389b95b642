#!/usr/bin/env bash
# Lets the program of a release write the files of the laboratory, for the tests in
# cli/tests/it/stored.rs.
#
#   scripts/stored/record-laboratory.sh PROGRAM SOURCE_DIR OUT_DIR [EARLIER_DIR...]
#
#   PROGRAM     the release's program, built with `--features net,wasm`
#   SOURCE_DIR  the release's source
#   OUT_DIR     receives these files:
#
#   laboratory/files.tar.gz  plans/, histories/, results/, events/, and the names of all scenarios
#                            and planted bugs
#   laboratory/examples.tsv  command lines on these files: the exit code, the arguments, and the
#                            verdict or the totals in the output
#
# It leaves out the plans that the record in an EARLIER_DIR already has. Needs Go.
set -euo pipefail
export LC_ALL=C COLUMNS=200
unset CARGO SHARDLAB_DIR SHARDLAB_ENDPOINT SHARDLAB_SECRET

fail() {
  echo "record-laboratory: $*" >&2
  exit 1
}

[ $# -ge 3 ] || fail "usage: $0 PROGRAM SOURCE_DIR OUT_DIR [EARLIER_DIR...]"
[ -x "$1" ] || fail "$1 is not a program"
[ -d "$2/tests/plans" ] || fail "$2 is not the source of a release: it has no tests/plans"
program=$(realpath "$1")
source=$(realpath "$2")
mkdir -p "$3/laboratory"
out=$(realpath "$3")
work=$(mktemp -d /tmp/shardlab.XXXXXX)
cluster=

stop_cluster() {
  [ -n "$cluster" ] || return 0
  kill -TERM "$cluster" || true
  wait "$cluster" || true
  cluster=
}

trap 'stop_cluster; rm -rf "$work"' EXIT
for earlier in "${@:4}"; do
  tar -xzf "$earlier/laboratory/files.tar.gz" -C "$(mktemp -d "$work/earlier.XXXXXX")" plans
done
cd "$work"
mkdir plans histories results events drawn

# Runs the program, which may find a violation.
attempt() {
  "$program" "$@" >output || [ $? -eq 1 ] || fail "shardlab $* failed"
}

# Runs the program, and records the command line with its result.
example() {
  local code=0 facts
  "$program" "$@" >output 2>errors || code=$?
  [ $code -ne 2 ] || fail "shardlab $*: $(cat errors)"
  ! grep -q '^HUNG' output || fail "shardlab $* hung; record on an idle machine"
  case $1 in
    replay) facts='^[^ ]+ [^ ]+, seed [0-9]+(, bug [^:]+)?: (ok|VIOLATED)' ;;
    check-history) facts='^[^ ]+: [a-zA-Z]+, [0-9]+ operations' ;;
    report) facts='^[0-9]+ runs: [0-9]+ simulated seconds, [0-9]+ messages' ;;
    *) facts='^[0-9]+ runs in' ;;
  esac
  printf '%s\t%s\t%s\n' $code "$*" "$(grep -oEm1 "$facts" output || echo -)" >>examples.tsv
}

# Plans: the regression plans, and the smallest plans of scenarios that together use all words.
cp "$source"/tests/plans/*.json plans/
"$program" list scenarios | awk '/^  [^ ]/ && $2 !~ /^[A-Z]/ { print $1 }' | sort -u |
  while read -r scenario; do
    "$program" plan "$scenario" >"drawn/$scenario.json"
  done
: >known
wc -c drawn/* | sort -n | awk '$2 != "total" { print $2 }' | while read -r plan; do
  # The words are the keys, and the values that do not belong to a key for names or free text.
  sed -E 's/"(scenario|name|tag|key|value|prefix|rule|since|release|count|store_of)": ".*/"\1"/' \
    "$plan" | grep -oE '"[a-z_-]+"' | sort -u >words
  if grep -qvxFf known words; then
    cat words >>known
    cp "$plan" plans/
  fi
done
for earlier in earlier.*/plans/*; do
  ! cmp -s "$earlier" "${earlier#*/}" || rm "${earlier#*/}"
done
# The tests compare the content of all plans, but only small plans run fast enough for them.
for plan in plans/*; do
  [ "$(wc -c <"$plan")" -gt 32000 ] || example replay "$plan"
done

# A failing plan, and a shrunk one.
bug=(backup --bug commit-unclamped)
"$program" plan "${bug[@]}" >plans/with-bug.json
example replay plans/with-bug.json
attempt shrink plans/with-bug.json --disable progress --budget 60 --quiet --out plans/shrunk.json
example shrink plans/with-bug.json --schedule-seed 1 --disable progress --budget 3 --out smaller.json

# Histories: of the simulator with and without a violation, and of a real cluster.
attempt replay kv-swarm --seed 2 --history histories/swarm.jsonl
attempt replay kv-answer-that-is-lost --bug retry-new-seq --history histories/violated.jsonl
SHARDLAB_ANY_PORTS=true "$program" cluster up --dir cluster --groups 1 --replicas 1 >cluster.log 2>&1 &
cluster=$!
for _ in $(seq 600); do
  ! "$program" kv --dir cluster put ready yes >output 2>&1 || break
  kill -0 $cluster || fail "the cluster did not start: $(cat cluster.log)"
  sleep 0.1
done
"$program" bench --dir cluster --clients 3 --keys 4 --value-size 32 --rate 100 --for 1s \
  --warm-up 0s --history histories/bench.jsonl >output 2>errors || fail "bench: $(cat errors)"
stop_cluster
for history in histories/*; do
  example check-history "$history"
done
example check-history histories/violated.jsonl --model kv --memory 256 --html history.html

# Results.
for part in 1 2; do
  attempt run initial-election re-election --seeds 3 --partition $part/2 --quiet \
    --json results/part-$part.json
done
attempt run "${bug[@]}" --seeds 2 --max-failures 2 --quiet --json results/with-bug.json
attempt run kv-answer-that-is-lost --bug no-dedup --seeds 2 --max-failures 2 --disable progress \
  --quiet --json results/disabled.json
attempt hunt raft --seeds 4 --quiet --json results/hunt.json
# Only a Go program has delays at locks in its plans, and a module in its results.
cp -R "$source/examples/go-store" .
for seed in $(seq 0 20); do
  "$program" plan swarm --seed "$seed" --system go-store >plans/go-store.json
  ! grep -q '"lock_delays"' plans/go-store.json || break
done
grep -q '"lock_delays"' plans/go-store.json || fail "no plan of go-store has delays at locks"
attempt run no-faults --seeds 2 --system go-store --quiet --json results/go-store.json
for results in results/*; do
  example report "$results" --marks
done
example report results/part-*.json --of initial-election --of re-election --seeds 3 \
  --partitions 2 --without-targeted
example report results/part-1.json --of initial-election --of re-election --seeds 3 --partitions 2
example report results/part-*.json --before results/with-bug.json
example report --rate-before-fix 3/1000

# Events.
"$program" replay initial-election --trace=json >events/election.jsonl
attempt replay kv-answer-that-is-lost --bug retry-new-seq --trace=json
cp output events/violated.jsonl
example view events/election.jsonl --out election.html

# Other command lines.
example run initial-election re-election --seeds 2 --check-determinism --without-targeted --partition 1/2
example replay initial-election --seed 1 --trace=milestones
"$program" list checks | grep -oE '^[a-z-]+' | while read -r check; do
  # Some checks cannot be disabled.
  if "$program" replay initial-election --disable "$check" >output 2>&1; then
    echo "--disable=$check"
  fi
done >disabled
mapfile -t checks <disabled
example replay initial-election "${checks[@]}"
example hunt raft --seeds 2 --for 10m --check-determinism --disable progress --quiet
example zoo commit-unclamped --quick --cache zoo

# The names that a command line or a file can contain.
for kind in scenarios bugs; do
  "$program" list $kind | awk '/^[^ ]/ { suite = $1 } /^  [^ ]/ { print suite, $1 }' >$kind.txt
done

cp examples.tsv "$out/laboratory/"
tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c plans histories results events \
  scenarios.txt bugs.txt | gzip -9n >"$out/laboratory/files.tar.gz"

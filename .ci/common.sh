# shellcheck shell=bash
# What `.ci/run` and `.ci/nightly` share. Each defines a function `step_NAME` for each of its steps.

# With this variable, a test fails if it would be skipped.
export CI=true
# Debug information takes a tenth of the build time. The backtraces of failed tests do not need it.
export CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0
# With huge pages for its allocator, the compiler is faster, above all in a virtual machine.
export MALLOC_CONF=thp:always,metadata_thp:always
# Tests of real nodes spend most of their time waiting, so more tests run at once than there are
# cores.
export RUST_TEST_THREADS=$(($(nproc) * 2))
tools=$PWD/target/tools
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The README's test command, for all packages and with real nodes and Go. Cargo compiles a package
# again for each set of features, so all steps that can use this one build do.
read -ra cargo_test < <(grep -m 1 '^cargo test' README.md)
cargo_test+=(--locked --workspace --features "net,wasm")
shardlab=$(realpath -m "${CARGO_TARGET_DIR:-target}/release/shardlab")

workspace_tests() { tests "${cargo_test[@]}" "$@"; }

# Builds `$shardlab`. With a test among the targets, the features are those of the other tests.
build_program() {
  run "${cargo_test[@]}" --no-run --quiet --test net
  run "$shardlab" --version
}

# Each of these takes half a minute or more, so they run each night instead of before a merge.
slow_tests() {
  echo each_mistake_is_found_replayed_and_shrunk
  echo the_solution_of_lab_1_passes_and_each_mistake_is_found_with_the_default_seeds
  echo the_solution_passes_each_scenario
  echo both_correct_designs_pass_each_scenario
  echo a_plan_cannot_move_a_shard_without_the_controller
  echo a_plan_with_an_operation_that_this_design_lacks_is_refused
  echo a_page_holds_a_million_events
  echo a_group_with_round_trips_of_a_second_elects_a_leader_and_serves
  echo each_cut_passes_the_earlier_parts_and_fails_its_own_only_as_not_written
  echo a_check_that_a_lock_no_longer_protects_is_found_and_shrunk_to_that_lock
}

fail() { echo "error: $*" >&2; exit 1; }
minutes() { printf '%d min %02d s' $(($1 / 60)) $(($1 % 60)); }
elapsed() { minutes "$SECONDS"; }
heading() { echo; echo "=== $* ($(date +%T), $(elapsed))"; }
run() { echo "\$ $*"; "$@"; }

# Runs a command that calls `cargo test`. Cargo itself succeeds if a filter matches no test.
tests() {
  local log
  log=$(mktemp)
  run "$@" | tee "$log"
  grep -q '^test result: ok\. [1-9]' "$log" || fail "\`$*\` has run no test"
  rm "$log"
}

# Refuses a name that is no step, before anything runs.
require_steps() {
  local name known
  known=$(compgen -A function step_ | sed 's/^step_//' | xargs)
  for name in "$@"; do
    [[ " $known " == *" $name "* ]] || fail "there is no step \`$name\`; use: $known"
  done
}

# Runs a command as a step with a name, and records its time for `summary`.
timed() {
  local name=$1 start=$SECONDS
  heading "$name"
  "${@:2}"
  printf '%-10s %12s\n' "$name" "$(minutes $((SECONDS - start)))" | tee -a "$work/times"
}

steps() {
  local name
  for name in "$@"; do timed "$name" "step_$name"; done
}

summary() {
  heading "the time of each step"
  cat "$work/times"
  echo
  echo "everything passed in $(elapsed)"
}

from_debian() { apt-get update && apt-get install -y --no-install-recommends "$@"; }

# Installs packages in `target/tools/NAME`, unless they are there.
from_conda() {
  local name=$1
  shift
  command -v micromamba > /dev/null || fail "install micromamba, which provides $*"
  [ "$(cat "$tools/$name/packages" 2> /dev/null)" != "$*" ] || return 0
  rm -rf "${tools:?}/$name"
  run micromamba create -y -q -p "$tools/$name" -c conda-forge "$@" ||
    fail "micromamba cannot install $*; repeat the command without \`-q\` for the reason"
  echo "$*" > "$tools/$name/packages"
}

# Installs what the tests need, on Debian 12 as root. Debian lacks some of it, or has old versions.
install_tools() {
  local tool words missing=()
  # The allocator is written in C. Tests use the other tools.
  for tool in "cc gcc libc6-dev" "curl curl" "git git" "jq jq" "promtool prometheus" \
    "chromedriver chromium-driver" "redis-server redis-server" "memcached memcached" \
    "memccapable libmemcached-tools" "strace strace" "shellcheck shellcheck" \
    "systemd-analyze systemd" "ip iproute2" "python3 python3"; do
    read -ra words <<< "$tool"
    command -v "${words[0]}" > /dev/null || missing+=("${words[@]:1}")
  done
  /usr/bin/python3 -c 'import pymemcache, redis' 2> /dev/null || missing+=(python3-{pymemcache,redis})
  python3 -c 'import ensurepip' 2> /dev/null || missing+=(python3-venv)
  [ -d /usr/share/gocode/src/github.com/hashicorp/raft ] || missing+=(golang-github-hashicorp-raft-dev)
  [ -d /usr/share/gocode/src/go.etcd.io/etcd ] || missing+=(golang-etcd-server-dev)
  [ -d /usr/share/gocode/src/github.com/hashicorp/serf ] ||
    missing+=(golang-github-hashicorp-serf-dev)
  [ -d /usr/share/gocode/src/github.com/nats-io/nats-server ] ||
    missing+=(golang-github-nats-io-{nats-server,go-nats}-dev)
  [ ${#missing[@]} -eq 0 ] || from_debian "${missing[@]}"
  if ! command -v cargo > /dev/null; then
    curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal
    # shellcheck disable=SC1091
    . "$HOME/.cargo/env"
  fi
  cargo clippy --version > /dev/null 2>&1 || run rustup component add clippy rustfmt
  run cargo --version

  # The saved plans of Go programs are for this version of Go.
  from_conda go go-nocgo=1.26.3
  PATH=$tools/go/bin:$PATH
  # All builds and lints share one compiled standard library for each platform.
  export GOFLAGS=-trimpath CGO_ENABLED=0
  # Debian's Redis has neither `SET ... IFEQ` nor `DELEX`.
  from_conda redis redis-server=8.8
  export SHARDLAB_REDIS_8=$tools/redis/bin/redis-server
  from_conda others grpcurl=1.9.3 actionlint cargo-deny lychee mdbook
  PATH=$PATH:$tools/others/bin

  if [ ! -x "$tools/python/bin/mypy" ]; then
    run python3 -m venv "$tools/python"
    run "$tools/python/bin/pip" install --quiet ruff mypy
  fi
  # The tests use the client for Python as pip installs it.
  run "$tools/python/bin/pip" install --quiet ./server/python types-grpcio types-protobuf
  export SHARDLAB_PYTHON=$tools/python/bin/python
}

#!/usr/bin/env bash
# Checks that an installed program works without a checkout, in an empty directory.
set -euo pipefail

usage="usage: scripts/check-install.sh [--quick] PROGRAM | ARCHIVE.tar.gz | --from-git
  --from-git  Install the last commit with the README's command, build its archive, delete their
              sources, and check both programs
  --quick     Compile without optimization"
fail() { echo "error: $*" >&2; exit 1; }
step() { echo "--- $* ($SECONDS s)"; }

root=$(cd "$(dirname "$0")/.." && pwd)
subject='' quick=''
for argument in "$@"; do
  case $argument in
    --quick) quick=yes ;;
    -h | --help) echo "$usage"; exit ;;
    *) [ -z "$subject" ] || fail "unexpected argument \`$argument\` (see --help)"
       subject=$argument ;;
  esac
done
[ -n "$subject" ] || fail "name a program, an archive or --from-git (see --help)"

work=$(mktemp -d)
cluster=''
stop_cluster() {
  [ -z "$cluster" ] || { kill "$cluster" 2> /dev/null || true; wait "$cluster" || true; }
  cluster=''
}
# Cargo names its copies of a clone after the last part of the URL, so these copies are only ours.
name=shardlab-check-${work##*.}
cargo_git=${CARGO_HOME:-$HOME/.cargo}/git
delete_copies() { rm -rf "$cargo_git"/{db,checkouts}/"$name"-*; }
trap 'stop_cluster; delete_copies; rm -rf "$work"' EXIT
unset SHARDLAB_KIT CARGO

if [ -n "$quick" ]; then
  # The grader always asks for a release build, and the last option counts.
  printf '#!/usr/bin/env bash\nexec "$@" -C opt-level=0 -C debug-assertions=off -C debuginfo=0\n' \
    > "$work/rustc"
  chmod +x "$work/rustc"
  export RUSTC_WRAPPER=$work/rustc
fi

# Runs a command, and requires its exit code and a line of its output.
expect() {
  local code=$1 pattern=$2 status=0
  shift 2
  "$@" > output 2>&1 || status=$?
  if [ "$status" -ne "$code" ] || ! grep -Eq -- "$pattern" output; then
    cat output >&2
    fail "\`$*\` exited with $status; expected $code and a line with \`$pattern\`"
  fi
}

check_course() {
  local shardlab=$1 grade=(--part 3A --secret secret --seeds 2 --hang-after 60)
  step "create a course"
  # A course that begins at 3B has 3A solved.
  expect 0 'solution of 3A' "$shardlab" course new class/solved --labs 3B
  expect 0 'TODO\(3B\)' cat class/solved/solution/src/raft.rs
  step "grade part 3A, solved and unsolved"
  echo "a secret for this check only" > secret
  # The grader takes a missing file from the skeleton.
  mkdir class/unsolved
  cp class/solved/solution/src/kvsrv.rs class/unsolved
  expect 0 '^"unsolved",0,[1-9]' "$shardlab" grade --class class --out grades "${grade[@]}"
  expect 0 '^Score: ([1-9][0-9]*) of \1$' cat grades/solved/grade.txt
  expect 0 'not written' cat grades/unsolved/grade.txt
}

check_cluster() {
  local shardlab=$1 deadline=$((SECONDS + 120))
  step "start a cluster, write a key and read it back"
  "$shardlab" cluster up --groups 1 --dir data > cluster.log 2>&1 &
  cluster=$!
  until "$shardlab" kv put greeting hello --dir data > output 2>&1; do
    if ! kill -0 "$cluster" 2> /dev/null || [ "$SECONDS" -ge "$deadline" ]; then
      cat cluster.log output >&2
      fail "the cluster takes no write"
    fi
    sleep 0.2
  done
  expect 0 '^hello$' "$shardlab" kv get greeting --dir data
  stop_cluster
}

check_program() {
  local shardlab=$1
  cd "$(mktemp -d "$work/empty.XXXXXX")"
  # Each program starts with an empty cache.
  export XDG_CACHE_HOME=$PWD/cache
  step "run Raft with $shardlab"
  expect 0 '^shardlab [0-9]+\.[0-9]+\.[0-9]+$' "$shardlab" --version
  expect 0 '^0 of [1-9][0-9]* runs failed' "$shardlab" run raft --seeds 1 --hang-after 900
  step "catch a planted bug, and write its page"
  expect 1 'VIOLATED +committed-immutable' "$shardlab" run backup --bug commit-unclamped --seeds 1
  expect 0 '</html>' cat failures/backup-0-committed-immutable/run.html
  check_course "$shardlab"
  check_cluster "$shardlab"
}

check_archive() {
  local prefix=$work/prefix file
  mkdir "$prefix"
  tar -xzf "$1" --strip-components 1 -C "$prefix"
  for file in man/man1/shardlab.1 bash-completion/completions/shardlab \
    zsh/site-functions/_shardlab fish/vendor_completions.d/shardlab.fish \
    doc/shardlab/LICENSE{-APACHE,-MIT,S-OF-DEPENDENCIES}; do
    [ -s "$prefix/share/$file" ] || fail "the archive lacks \`share/$file\`"
  done
  for file in systemd/system/shardlab{,-ring}@.service sysusers.d/shardlab.conf; do
    [ -s "$prefix/lib/$file" ] || fail "the archive lacks \`lib/$file\`"
  done
  check_program "$prefix/bin/shardlab"
}

check_from_git() {
  local clone=$work/$name command archive
  git clone --quiet "$root" "$clone"
  command=$(grep -m 1 'cargo install .*--git ' "$clone/README.md")
  command=$(sed -E "s|--git [^ ]+|--git 'file://$clone'|" <<< "$command")
  cd "$work"
  step "$command"
  # Both builds use one directory, so that the second reuses the dependencies.
  CARGO_INSTALL_ROOT=$work/installed CARGO_TARGET_DIR=$work/target bash -c "$command"
  step "build the archive"
  archive=$(CARGO_TARGET_DIR=$work/target "$clone/scripts/package.sh" --out "$work/dist")
  step "delete the clone, the build, and Cargo's copies of the clone"
  rm -rf "$clone" "$work/target"
  compgen -G "$cargo_git/checkouts/$name-*" > /dev/null || fail "Cargo has its copy elsewhere"
  delete_copies
  check_program "$work/installed/bin/shardlab"
  check_archive "$archive"
}

if [ "$subject" = --from-git ]; then
  check_from_git
elif [ ! -f "$subject" ]; then
  fail "\`$subject\` is not a file (see --help)"
elif [[ $subject == *.tar.gz ]]; then
  check_archive "$subject"
else
  check_program "$(cd "$(dirname "$subject")" && pwd)/$(basename "$subject")"
fi
step "everything works"

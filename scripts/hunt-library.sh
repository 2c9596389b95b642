#!/usr/bin/env bash
# Builds the adapter of a Raft library against one of its releases, and hunts for bugs.
# For etcd, the version may also be the directory of a checkout.
# The exit codes are those of `hunt`; 2 also means that the release could not be built.
set -euo pipefail

usage="usage: scripts/hunt-library.sh raft-rs|openraft|hashicorp|etcd VERSION [options of hunt]"
fail() { echo "error: $*" >&2; exit 2; }

case ${1-} in
  -h | --help) echo "$usage"; echo "For etcd, VERSION may be a directory."; exit 0 ;;
esac
[ $# -ge 2 ] || fail "name a library and its version; $usage"
library=$1 version=$2
shift 2
if [ "$library" = etcd ]; then exec "$(dirname "$0")/../adapters/etcd/hunt.sh" "$version" "$@"; fi
case $library in
  raft-rs) crate=raft supported="0.7.0" pattern='^0\.7\.0$' ;;
  openraft) crate=openraft supported="0.9.7 and later 0.9" pattern='^0\.9\.([7-9]|[1-9][0-9]+)$' ;;
  hashicorp)
    supported="1.1.2 and later 1.x" pattern='^1\.(1\.[2-9]|([2-9]|[1-9][0-9]+)\.[0-9]+)$' ;;
  *) fail "there is no adapter for \`$library\`; use raft-rs, openraft, hashicorp or etcd" ;;
esac
[[ $version =~ $pattern ]] || fail "the adapter of $library supports $supported, not \`$version\`"
command -v cargo > /dev/null || fail "cargo is not installed; see https://rustup.rs"

adapters=$(cd "$(dirname "$0")/../adapters" && pwd -P)

# One program serves all releases of this library, because it builds the Go code itself.
if [ "$library" = hashicorp ]; then
  command -v go > /dev/null || fail "Go is not installed; see https://go.dev/dl"
  built=$(cd "$adapters/.." &&
    cargo build --release -p hashicorp-lab --message-format json-render-diagnostics) ||
    fail "cannot build the adapter of $library"
  program=$(sed -n 's/.*"executable":"\([^"]*hashicorp-lab\)".*/\1/p' <<< "$built")
  exec "${program/#"$PWD"\//./}" hunt --library "$version" "$@"
fi

target=$adapters/target
program=$target/bin/$library-$version

# A lock file holds one release, so each gets a workspace. All share the compiled laboratory.
workspace=$target/versions/$library-$version
mkdir -p "$workspace" "$target/bin"
for member in controls openraft raft-rs; do
  ln -sfn "../../../$member" "$workspace/$member"
done
sed 's|path = "\.\./|path = "../../../../|' "$adapters/Cargo.toml" > "$workspace/Cargo.toml"
(
  # Cargo gives the programs of all releases the same name.
  if command -v flock > /dev/null; then flock 9; fi
  cd "$workspace"
  if ! cmp -s "$adapters/Cargo.lock" origin.lock; then
    cp "$adapters/Cargo.lock" Cargo.lock
    cargo update --quiet "$crate" --precise "$version" 2> update.log ||
      fail "cannot get $library $version: $(sed -n '/^error: /{s///p;q;}' update.log)"
    cp "$adapters/Cargo.lock" origin.lock
  fi
  cargo build --release --workspace --bin "$library-lab" --target-dir "$target" ||
    fail "cannot build the adapter against $library $version"
  # A hunt that still runs keeps its own file.
  cp "$target/release/$library-lab" "$program.$$"
  mv "$program.$$" "$program"
) 9> "$target/build.lock"
exec "${program/#"$PWD"\//./}" hunt "$@"

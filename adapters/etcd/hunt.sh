#!/usr/bin/env bash
# The part of `scripts/hunt-library.sh` for etcd: adapts the description to a release or a checkout,
# and hunts. SHARDLAB may name a program with the feature `wasm`, which saves its build.
set -euo pipefail
fail() { echo "error: $*" >&2; exit 2; }

adapter=$(cd "$(dirname "$0")" && pwd -P)
target=${adapter%/*}/target/etcd
source=$1
shift
command -v go > /dev/null || fail "Go is not installed; see https://go.dev/dl"

# Sets `system` to the directory of a description for this checkout.
describe() {
  local checkout edits=(-e '/^#/d')
  checkout=$(cd "$1" && pwd -P)
  grep -qs '^module go.etcd.io/etcd\(/v3\)\?\s*$' "$checkout/go.mod" ||
    fail "\`$1\` is no checkout of etcd 3.4 or later: it lacks the \`go.mod\` of \`go.etcd.io/etcd\`"
  system=$target/system-$(cksum <<< "$checkout" | cut -d' ' -f1)
  mkdir -p "$system"
  cp -R "$adapter/client" "$system"
  if [ -d "$checkout/server" ]; then
    # Since 3.5, the server and the client are modules of their own.
    checkout+=/server
    edits+=(-e '/^locks/s|etcd/etcdserver|etcd/server/v3/etcdserver|' -e '/^locks/s|etcd/mvcc|etcd/server/v3/mvcc|')
    edits+=(-e '/^locks/s|"go.etcd.io/etcd/wal"|"go.etcd.io/etcd/server/v3/wal", "go.etcd.io/etcd/server/v3/storage"|')
    sed -i.old -e 's|etcd/clientv3|etcd/client/v3|' -e 's|etcd/etcdserver/api/v3rpc|etcd/api/v3/v3rpc|' \
      "$system"/client/*.go
  fi
  if grep -rqs '"compaction-batch-limit"' "$checkout/embed"; then
    edits+=(-e 's/experimental-compaction/compaction/')
  fi
  # With a link, the path needs no quoting.
  ln -sfn "$checkout" "$system/source"
  sed "${edits[@]}" -e '/GOPATH/d' -e 's/^package = .*/package = "source"/' \
    "$adapter/shardlab.toml" > "$system/shardlab.toml"
}

# shellcheck disable=SC2016
debian=$(dpkg-query --show --showformat='${source:Upstream-Version}' golang-etcd-server-dev 2> /dev/null) || true
if [ -d "$source" ]; then
  describe "$source"
elif ! [[ $source =~ ^3\.([4-9]|[1-9][0-9])\.[0-9]+$ ]]; then
  fail "\`$source\` is neither a directory nor a release of etcd from 3.4.0 on"
elif [[ $source = "$debian" && $source = 3.4.* ]]; then
  system=$adapter
else
  [ -d "$target/$source" ] ||
    git -c advice.detachedHead=false clone --quiet --depth 1 --branch "v$source" \
      https://github.com/etcd-io/etcd "$target/$source" ||
    fail "cannot get etcd $source; check the version, or name the directory of a checkout"
  describe "$target/$source"
fi

if [ -z "${SHARDLAB-}" ]; then
  command -v cargo > /dev/null || fail "cargo is not installed; see https://rustup.rs"
  built=$(cd "$adapter/../.." &&
    cargo build --release --features wasm --message-format json-render-diagnostics) ||
    fail "cannot build shardlab"
  SHARDLAB=$(sed -n 's/.*"executable":"\([^"]*shardlab\)".*/\1/p' <<< "$built")
fi
exec "${SHARDLAB/#"$PWD"\//./}" hunt --system "${system#"$PWD"/}" "$@"

#!/usr/bin/env bash
# The part of `scripts/hunt-library.sh` for NATS: adapts the description to a release or a checkout,
# and hunts.
set -euo pipefail
adapter=$(cd "$(dirname "$0")" && pwd -P)
# shellcheck source=adapters/go-server.sh
. "$adapter/../go-server.sh"
source=$1
shift

# Sets `system` to a directory with the description for this checkout.
describe() {
  local checkout
  checkout=$(cd "$1" && pwd -P)
  grep -qs '^module github.com/nats-io/nats-server/v2\s*$' "$checkout/go.mod" ||
    fail "\`$1\` is no checkout of NATS 2: it lacks the \`go.mod\` of \`nats-server/v2\`"
  if grep -qs '"sync_interval"' "$checkout/server/opts.go"; then
    copy_adapter "$checkout" -e 's/^jetstream {/& sync_interval: always,/' -e '/^does_not_survive/d'
  else
    copy_adapter "$checkout"
  fi
}

if [ -d "$source" ]; then
  describe "$source"
elif ! [[ $source =~ ^2\.(9|[1-9][0-9])\.[0-9]+$ ]]; then
  fail "\`$source\` is neither a directory nor a release of NATS from 2.9.0 on"
elif [[ $source = "$(debian_version golang-github-nats-io-nats-server-dev)" && $source = 2.9.* ]]; then
  system=$adapter
else
  clone_release nats-io/nats-server "$source"
  describe "$target/$source"
fi
hunt "$system" "$@"

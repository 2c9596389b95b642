#!/usr/bin/env bash
# Runs the direct tests in a checkout of etcd-io/raft 3.6 or later, and changes none of its files.
# A test passes if the library has the bug.
set -euo pipefail

[ -f "${1-}/rawnode.go" ] || { echo "usage: adapters/etcd-raft/check.sh CHECKOUT" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unfit=pointers
! grep -qF '[]*pb.Entry' "$1/rawnode.go" || unfit=nopointers
for file in "$(dirname "$0")"/controls/*.go; do
  sed 's|go.etcd.io/etcd/raft|go.etcd.io/raft/v3|' "$file" > "$work/${file##*/}"
done
# Go ignores the constraints of files that a command names.
rm "$work"/{fixed,"$unfit"}_test.go
cd "$1"
go test -v "$work"/*.go

#!/usr/bin/env bash
# Runs the direct tests of the findings in etcd 3.7.1, inside the module of a checkout.
#
# Usage: adapters/etcd/controls-3.7/run.sh CHECKOUT [options of go test]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd -P)
if [ ! -f "${1-}/server/go.mod" ]; then
  echo "error: name the directory of a checkout of etcd 3.7" >&2
  exit 2
fi
package=$(mktemp -d "$(cd "$1" && pwd -P)/server/controlsXXXXXX")
trap 'rm -r "$package"' EXIT
cp "$here"/*_test.go "$package"
sed -e 's|"go.etcd.io/etcd/clientv3"|clientv3 "go.etcd.io/etcd/client/v3"|' \
  -e 's|etcd/embed|etcd/server/v3/embed|' "$here/../controls/member_test.go" > "$package/member_test.go"
cd "$package"
go test "${@:2}" .

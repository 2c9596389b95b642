#!/usr/bin/env bash
# Compares a shardlab cluster with an etcd cluster on this machine, under the same load.
#
#   scripts/compare-etcd.sh [options]
#
# scripts/etcd/README.md describes the method, and --help lists the options. SHARDLAB names the
# program to measure; by default the script builds it, without the simulator. PROFILE names the
# profile of the build (release); `dist` is that of the archives, and takes much longer.
#
# The script needs etcd, and the protocol buffer compiler for etcd's client. If one is missing, the
# script installs Debian's package (etcd-server, protobuf-compiler) without starting the etcd
# service. With --etcd FILE, the script runs FILE and does not install etcd.
set -euo pipefail
cd "$(dirname "$0")/.."

missing=()
if [[ " $* " != *" --etcd"* ]]; then command -v etcd > /dev/null || missing+=(etcd-server); fi
command -v protoc > /dev/null || missing+=(protobuf-compiler libprotobuf-dev)
if [ ${#missing[@]} -gt 0 ]; then
  [ "$(id -u)" -eq 0 ] || { echo "compare-etcd: missing packages: ${missing[*]}: install them, or run this script as root" >&2; exit 2; }
  apt-get update
  # This policy prevents the package from starting its service.
  policy=/usr/sbin/policy-rc.d
  if [ ! -e $policy ]; then
    trap 'rm -f "$policy"' EXIT
    printf '#!/bin/sh\nexit 101\n' > $policy
    chmod +x $policy
  fi
  DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}"
fi

target=${CARGO_TARGET_DIR:-target}
profile=${PROFILE:-release}
built=$target/compare/${profile/#dev/debug}
# One build for both programs, which share most of their libraries. It has its own directory, so that
# it does not replace a `shardlab` with the simulator.
packages=(--package shardlab-compare --features etcd)
[ -n "${SHARDLAB:-}" ] || packages+=(--package shardlab-cli --features "net,zoo")
cargo build --locked --profile "$profile" --target-dir "$target/compare" --no-default-features "${packages[@]}"
mkdir -p "$target/compare-data"
status=0
"$built/shardlab-compare" --shardlab "${SHARDLAB:-$built/shardlab}" --dir "$target/compare-data" "$@" || status=$?
rm -rf "$target/compare-data"
exit $status

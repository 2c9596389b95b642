#!/usr/bin/env bash
# Copies the programs of a release that use it as other people's programs do: the second Raft and
# ring, the second solution of the course, the examples, and a program in Python with its client.
#
# Usage: scripts/compat/record-programs.sh SOURCE_DIR OUT_DIR
#
# OUT_DIR is named after the release. The manifests and the test come from scripts/compat/program.
set -euo pipefail

if [ $# -ne 2 ] || [ ! -d "$1/tests/foreign" ]; then
  echo "usage: $0 SOURCE_DIR OUT_DIR" >&2
  exit 2
fi
source=$1 out=$2 template=$(dirname "$0")/program
mkdir -p "$out"/{program/submission,python/tests}

cp -R "$source"/{examples,tests/foreign/src} "$out/program"
rm "$out/program/src/main.rs"
cp -R "$source/tests/foreign/submission/src" "$out/program/submission"
for file in Cargo.toml submission/Cargo.toml it.rs; do
  sed "s/RELEASE/$(basename "$out")/g" "$template/$file.txt" > "$out/program/$file"
done
echo 'disable_all_formatting = true' > "$out/program/rustfmt.toml"

cp "$source/proto/shardlab/v1/kv.proto" "$out"
cp -R "$source"/clients/python/{README.md,src} "$out/python"
cp "$source"/clients/python/tests/{cluster,test_client}.py "$out/python/tests"

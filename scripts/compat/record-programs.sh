#!/usr/bin/env bash
# Copies the programs of a release that use it as other people's programs do: the second Raft and
# ring, the second solution of the course, the examples, and a program in Python with its client.
#
# Usage: scripts/compat/record-programs.sh SOURCE_DIR OUT_DIR [EARLIER_DIR...]
#
# OUT_DIR is named after the release. The manifests and the test come from scripts/compat/program.
# A program that an EARLIER_DIR already has is left out, so that it is built and tested only once.
# In a changed program, each unchanged file is a link, which resolves once OUT_DIR is beside them.
set -euo pipefail

if [ $# -lt 2 ] || [ ! -d "$1/tests/foreign" ]; then
  echo "usage: $0 SOURCE_DIR OUT_DIR [EARLIER_DIR...]" >&2
  exit 2
fi
source=$(realpath "$1")
template=$(realpath "$(dirname "$0")/program")
releases=()
for earlier in "${@:3}"; do
  releases+=("$(realpath "$earlier")")
done
mkdir -p "$2"/{program/{examples,submission},python/tests}
cd "$2"

cp -R "$source/tests/foreign/src" program
rm program/src/main.rs
cp -R "$source/tests/foreign/submission/src" program/submission
cp "$source"/examples/*.rs program/examples
cp -R "$source"/{examples/go-store,proto/shardlab/v1/kv.proto} .
cp -R "$source"/clients/python/{README.md,src} python
cp "$source"/clients/python/tests/{cluster,test_client}.py python/tests

for example in program/examples/*; do
  if ! grep -qxF "@if ${example#*/}" "$template/Cargo.toml.txt"; then
    echo "record-programs: add ${example#*/} to the templates in $template" >&2
    exit 1
  fi
done

# Prints the first release that has this file or directory with the same content.
release_with() {
  local earlier
  for earlier in "${releases[@]}"; do
    if diff -r "$1" "$earlier/$1" > /dev/null 2>&1; then
      basename "$earlier"
      return
    fi
  done
  return 1
}

for part in program/{src,submission/src,examples/*} go-store kv.proto python; do
  if release_with "$part" > /dev/null; then
    rm -r "$part"
    continue
  fi
  find "$part" -type f | while read -r file; do
    release=$(release_with "$file") || continue
    ln -sfr "../$release/$file" "$file"
  done
done
find program -type d -empty -delete
[ -d program ] || exit 0

# Prints a template. It keeps the lines between `@if PATH` and `@end` only if that path exists.
render() {
  local line needed=.
  sed "s/RELEASE/$(basename "$PWD")/g" "$template/$1.txt" | while IFS= read -r line; do
    case $line in
      '@if '*) needed=${line#* } ;;
      @end) needed=. ;;
      *) [ ! -e "program/$needed" ] || printf '%s\n' "$line" ;;
    esac
  done
}

render Cargo.toml > program/Cargo.toml
render it.rs > program/it.rs
[ ! -d program/submission ] || render submission/Cargo.toml > program/submission/Cargo.toml
echo 'disable_all_formatting = true' > program/rustfmt.toml

#!/usr/bin/env bash
# Writes a program that names every public path of the libraries in SOURCE_DIR, the checkout of a
# release. OUT_DIR is tests/compat/RELEASE/program; `cargo test --workspace` compiles the program.
# The program omits the paths in OUT_DIR/lost.txt, if that file exists.
#
# Usage: scripts/compat/record-program.sh SOURCE_DIR OUT_DIR
#
# Needs Python 3.11. Cargo builds in SOURCE_DIR/target, or in CARGO_TARGET_DIR.
set -euo pipefail

if [ $# -ne 2 ]; then
  echo "usage: $0 SOURCE_DIR OUT_DIR" >&2
  exit 2
fi
exec python3 -B "$(dirname "$0")/record_program.py" "$1" "$2"

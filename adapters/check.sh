#!/usr/bin/env bash
# Lints and builds the adapters against the releases in the lock file, and checks the findings.
set -euo pipefail
cd "$(dirname "$0")"

cargo fmt -- --check
rustfmt --edition 2024 --check ../sim/getrandom/src/lib.rs
# One build both lints and compiles.
CLIPPY_ARGS=-Dwarnings RUSTC_WORKSPACE_WRAPPER=$(command -v clippy-driver)
export CLIPPY_ARGS RUSTC_WORKSPACE_WRAPPER
cargo build --locked --target-dir target --bins --test '*' --bench '*'
cargo test --locked --target-dir target --quiet --lib --test '*'
RUSTDOCFLAGS='--cfg madsim --cfg tokio_unstable -D warnings' \
  cargo doc --locked --target-dir target --quiet --no-deps -p sim-tokio

for tested in raft-rs@0.7.0 openraft@0.9.26 openraft-0.10@0.10.2; do
  library=${tested%@*}
  lab=target/debug/${library/./-}-lab
  for plan in "$library"/plans/*.json; do
    expected=$(sed -n "s/^$(basename "$plan" .json): //p" "$library/plans/expected.txt")
    said=$("$lab" replay "$plan" --hang-after 900 || true)
    # A report breaks its lines between words.
    if [ -z "$expected" ] || [[ $(tr -s ' \n' ' ' <<< "$said") != *"$expected"* ]]; then
      echo "$said"
      echo "error: the replay of $plan does not say \`$expected\`" >&2
      exit 1
    fi
    echo "$plan: $expected"
  done
  said=$("$lab" hunt --seeds 3 --known-from "$library/known.txt" --known-for "${tested#*@}" \
    --check-determinism --hang-after 900 --no-save --quiet --marks) || { echo "$said"; exit 1; }
  echo "$said"
  if [[ $said == *"no no-op"* ]]; then
    echo "error: $library has a no-op, so no demand may be waived for the lack of one" >&2
    exit 1
  fi
done

# The command in the README.
said=$(target/debug/raft-rs-lab replay raft-rs/plans/misplaced-batch.json --hang-after 900 || true)
grep -m 1 'but its disk holds only' <<< "$said"
# The cause is a malformed request, and no missing sync.
grep -m 1 'MALFORMED' <<< "$said"
grep -m 1 'so a sync would not help' <<< "$said"

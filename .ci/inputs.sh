# shellcheck shell=bash
# Which files can affect each step of `.ci/nightly`. Cargo says which packages a program contains, so
# a new package needs no entry here.

# A failure of Cargo or Git must not look like an empty list.
shopt -s inherit_errexit

# Prints the sources of our packages in the `cargo tree` with these arguments. They leave out the
# tests of a package, and the other packages inside its directory.
sources() {
  local dir entry
  cargo tree --quiet --locked --edges normal,build --prefix none "$@" |
    sed -n 's/ (\*)$//; s|^[^(]*(\(/.*\))$|\1|p' | sort -u | while read -r dir; do
    dir=$(realpath --relative-to . "$dir")
    [ "$dir" != . ] || { echo src; continue; }
    for entry in "$dir"/*; do
      [[ $entry =~ /(tests|benches|examples|deploy|python)$ || -f $entry/Cargo.toml ]] || echo "$entry"
    done
  done
}

paths() { printf '%s\n' "$@"; }

# Prints the inputs of a step, as pathspecs of Git.
inputs() {
  paths .ci/{nightly,common.sh} .cargo Cargo.toml Cargo.lock rust-toolchain.toml
  case $1 in
    advisories) paths deny.toml ;;
    features) paths '*.rs' '*/Cargo.toml' '*clippy.toml' .ci/clippy tests/fuzz ;;
    readme) sources; paths README.md examples cli/tests/it tests/{it,plans,scripts,testkit} ;;
    go) sources -p go-labs; paths cli/{Cargo.toml,src/main.rs,src/go.rs} sim/wasm/tests ;;
    debug)
      sources -p shardlab-cli --features net,wasm
      paths labrpc/tests scripts/xtask tests/{fuzz,scripts,testkit} 'tests/it/*script*' ;;
    targets) paths '*.rs' '*/Cargo.toml' .ci/zig-cc ;;
    upgrades)
      sources -p shardlab-cli --no-default-features --features net
      paths scripts/stored tests/stored/releases.txt ;;
    archive)
      sources -p shardlab-cli --features net,wasm
      paths course/book server/deploy scripts/{package.sh,check-install.sh,manual.py} 'LICENSE-*' ;;
    install)
      sources -p shardlab-cli --features net
      paths course/book docs/how-to/install.md scripts/check-install.sh ;;
    slurm) sources -p sim -p shardlab; paths cli/{Cargo.toml,src/main.rs} scripts/{slurm,stress.sh} ;;
    adapters)
      (cd adapters && cargo metadata --no-deps --format-version 1) |
        jq -r '.packages[].manifest_path | rtrimstr("/Cargo.toml")'
      sources --manifest-path adapters/Cargo.toml --workspace --edges dev
      paths adapters/{.cargo,Cargo.toml,Cargo.lock,check.sh} ;;
    etcd | nats | serf)
      sources -p sim-go
      paths "adapters/$1" adapters/go-server.sh scripts/hunt-library.sh
      paths cli/{Cargo.toml,src/main.rs,src/system.rs} ;;
    # `slow` and `soak` run tests of all packages. `.ci/run` has the tests that read the manual.
    *) paths . ':!docs' ':!*.md' ':!.github' ;;
  esac
}

# Prints the inputs of a step that differ from those in a commit, including uncommitted changes.
changed_inputs() {
  local list pathspecs
  list=$(inputs "$1")
  mapfile -t pathspecs <<< "$list"
  git diff --name-only --no-renames "$2" -- "${pathspecs[@]}"
  git ls-files --others --exclude-standard -- "${pathspecs[@]}"
}

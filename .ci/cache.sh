# shellcheck shell=bash
# Keeps the compiled dependencies between runs on one machine, because CI starts from a new clone.
# Our own packages are never cached, and Cargo still decides whether a dependency is up to date.

dependency_cache=${XDG_CACHE_HOME:-$HOME/.cache}/shardlab-ci/dependencies.tar

# Only a clone without a build uses the cache, so that it cannot replace newer files.
restore_dependencies() {
  if [ -f "$dependency_cache" ] && [ ! -e target/release ] && [ ! -e target/debug ]; then
    run tar -xf "$dependency_cache" ||
      run rm -rf "$dependency_cache" target/{release,debug} adapters/target
  fi
}

# Prints the directories in which Cargo has built registry packages.
dependency_files() {
  local packages
  packages=$(awk -F '"' '/^name = / { name = $2 } /^source = "registry/ { print ".*/" name }' \
    Cargo.lock adapters/Cargo.lock)
  printf '%s\n' {,adapters/}target/*/build/* | grep -xE "$packages"
}

save_dependencies() {
  local partial=$dependency_cache.$$
  # Cargo compares modification times, and this format keeps their fractions of a second.
  if mkdir -p "${partial%/*}" && dependency_files | tar --format posix -cf "$partial" -T -; then
    mv "$partial" "$dependency_cache"
  else
    rm -f "$partial"
    echo "warning: cannot save the compiled dependencies, so the next run builds them again" >&2
  fi
}

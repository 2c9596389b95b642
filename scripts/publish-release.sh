#!/usr/bin/env bash
# Creates the draft of a release on GitHub, with the archives of a directory, one list of their
# checksums, and the changelog of the version. Needs `gh`.
#
# Usage: scripts/publish-release.sh TAG DIR
set -euo pipefail

fail() { echo "error: $*" >&2; exit 1; }

[ $# -eq 2 ] || fail "usage: $0 TAG DIR"
tag=$1 dir=$2 root=$(dirname "$0")/..
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")
[ "$tag" = "v$version" ] || fail "the tag is \`$tag\`, but the packages have version $version"
notes=$(awk -v title="## $version" '/^## / { is_own = $0 == title; next } is_own' "$root/CHANGELOG.md")
[ -n "$notes" ] || fail "CHANGELOG.md has no section \`## $version\`"

archives=()
for target in x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu aarch64-apple-darwin; do
  archives+=("$dir/shardlab-$version-$target.tar.gz")
  [ -f "${archives[-1]}" ] || fail "\`${archives[-1]}\` is missing"
done
cat "${archives[@]/%/.sha256}" > "$dir/SHA256SUMS"
(cd "$dir" && sha256sum --check SHA256SUMS)
gh release create "$tag" --draft --verify-tag --title "shardlab $version" --notes "$notes" \
  "${archives[@]}" "$dir/SHA256SUMS"

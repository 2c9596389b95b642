#!/usr/bin/env bash
# Builds an archive with the program, its manual, completions, systemd units and licences, and
# prints its path. The archive needs a C library as new as that of this machine, at most.
set -euo pipefail

usage="usage: scripts/package.sh [--program FILE] [--out DIR]
  --program FILE  Pack this build of the checkout, with the feature net [default: build one with
                  the profile dist]
  --out DIR       Write the archive and its checksum here [default: target/dist]"
fail() { echo "error: $*" >&2; exit 2; }

root=$(cd "$(dirname "$0")/.." && pwd)
program='' out=$root/target/dist
while [ $# -gt 0 ]; do
  case $1 in
    --program | --out)
      [ -n "${2:-}" ] || fail "\`$1\` needs a value"
      if [ "$1" = --out ]; then out=$2; else program=$2; fi
      shift 2 ;;
    -h | --help) echo "$usage"; exit ;;
    *) fail "unknown argument \`$1\` (see --help)" ;;
  esac
done

for tool in mdbook python3; do
  command -v "$tool" > /dev/null || fail "install \`$tool\`, which is needed to build the manual"
done

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
umask 022
# This variable would override the flag in .cargo/config.toml.
if [ -n "${RUSTFLAGS+set}" ]; then export RUSTFLAGS="$RUSTFLAGS --cfg madsim"; fi

if [ -z "$program" ]; then
  # The archive has no debug information.
  program=$(cd "$root" && CARGO_PROFILE_DIST_DEBUG=false cargo build --profile dist --locked \
    -p shardlab-cli --features net,wasm \
    --message-format json-render-diagnostics | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
fi
if [ ! -f "$program" ] || [ ! -x "$program" ]; then fail "\`$program\` is not a program"; fi
[[ $program == */* ]] || program=./$program
read -r name version _ <<< "$("$program" --version 2> /dev/null)"
[ "$name" = shardlab ] || fail "\`$program\` is not a current build of shardlab"
"$program" man > /dev/null 2>&1 || fail "\`$program\` has no man page (build with --features net)"

name=shardlab-$version-$(rustc -vV | sed -n 's/^host: //p')
share=$stage/$name/share
doc=$share/doc/shardlab
mkdir -p "$stage/$name/bin" "$doc" \
  "$share"/{man/man1,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
install -m 755 "$program" "$stage/$name/bin/shardlab"
# Without debug information, backtraces keep the names of functions.
strip -S "$stage/$name/bin/shardlab"
"$program" man > "$share/man/man1/shardlab.1"
"$program" completions bash > "$share/bash-completion/completions/shardlab"
"$program" completions zsh > "$share/zsh/site-functions/_shardlab"
"$program" completions fish > "$share/fish/vendor_completions.d/shardlab.fish"
install -m 644 "$root"/{README.md,CHANGELOG.md,SECURITY.md,LICENSE-APACHE,LICENSE-MIT} "$doc"
cp -R "$root/docs" "$doc"
"$root/scripts/manual.py" "$program" "$doc/html" > /dev/null
lib=$stage/$name/lib
mkdir -p "$lib"/{systemd/system,sysusers.d}
install -m 644 "$root"/server/deploy/*.service "$lib/systemd/system"
install -m 644 "$root/server/deploy/sysusers.conf" "$lib/sysusers.d/shardlab.conf"

# The licences of the dependencies require that their notices accompany the program. Only our own
# packages have a path in the tree.
(cd "$root" && cargo tree --locked -p shardlab-cli --features net,wasm --edges normal,no-proc-macro \
  --prefix none --no-dedupe --format '{p} {l}') | grep -v ' (/' | LC_ALL=C sort -u > "$stage/tree"
(cd "$root" && cargo metadata --locked --format-version 1 --features shardlab-cli/net \
  --features shardlab-cli/wasm --filter-platform "${name#"shardlab-$version-"}") |
  grep -o '"manifest_path":"[^"]*"' | cut -d '"' -f 4 > "$stage/manifests"
while read -r package release licence; do
  printf '\n======== %s %s: %s\n' "$package" "$release" "$licence"
  manifest=$(grep -m 1 -F -e "/$package-${release#v}/Cargo.toml" -e "/$package/Cargo.toml" \
    "$stage/manifests") || fail "cannot find the source of \`$package\`"
  find "$(dirname "$manifest")" -type f ! -name '*.rs' \
    \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) | LC_ALL=C sort |
    while read -r file; do echo; cat "$file"; done
done < "$stage/tree" > "$doc/LICENSES-OF-DEPENDENCIES"

mkdir -p "$out"
# Without entries for directories, unpacking does not change the permissions of existing ones.
owner=(--owner 0 --group 0)
# The tar of macOS has other options, and would add a file for each extended attribute.
[[ $(tar --version) != bsdtar* ]] || owner=(--uid 0 --gid 0 --no-xattrs)
(cd "$stage" && find "$name" -type f | LC_ALL=C sort |
  COPYFILE_DISABLE=1 tar -czf "$name.tar.gz" "${owner[@]}" -T -)
if command -v sha256sum > /dev/null; then sum=(sha256sum); else sum=(shasum -a 256); fi
(cd "$stage" && "${sum[@]}" "$name.tar.gz" > "$name.tar.gz.sha256")
mv "$stage/$name.tar.gz" "$stage/$name.tar.gz.sha256" "$out"
echo "$out/$name.tar.gz"

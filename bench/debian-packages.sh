#!/usr/bin/env bash
# debian-packages.sh DIR VERSION PACKAGE...: unpacks that version of the packages into DIR/root, so the system's own
# programs are not replaced. They come from Debian's newer suites on the mirror that apt uses.
set -euo pipefail
dir=$1; version=$2; shift 2
mirror=$(awk '$1=="URIs:"{print $2; exit}' /etc/apt/sources.list.d/debian.sources 2>/dev/null || true)
[ -n "$mirror" ] || mirror=$(awk '$1=="deb"{print $2; exit}' /etc/apt/sources.list)
mkdir -p "$dir/lists/partial"; printf 'deb %s %s main\n' "$mirror" testing "$mirror" sid >"$dir/sources.list"
apt=(-o "Dir::Etc::sourcelist=$dir/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::Lists=$dir/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
apt-get "${apt[@]}" update -qq >&2
revision=$(apt-cache "${apt[@]}" madison "$1" | awk -v prefix="$version-" 'index($3, prefix) == 1 && !found++ {print $3}')
if [ -z "$revision" ]; then
  echo "Debian does not offer $1 $version" >&2
  exit 1
fi
cd "$dir"; apt-get "${apt[@]}" download "${@/%/=$revision}" >&2
for package in "$@"; do dpkg -x "$package"_*.deb "$dir/root"; done; rm -rf "$dir/lists"

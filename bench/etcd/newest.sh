#!/usr/bin/env bash
# The newest etcd of Debian's newer suites, beside the system's own: newest.sh [DIR] downloads etcd-server and
# etcd-client from the mirror that apt uses, unpacks them into DIR (default: a folder under TMPDIR) and prints the
# folder of the programs.
set -euo pipefail
dir=${1:-${TMPDIR:-/tmp}/kvorum-etcd-newest}; bin=$dir/root/usr/bin
if [ ! -x "$bin/etcd" ]; then
  mirror=$(awk '$1=="URIs:"{print $2; exit}' /etc/apt/sources.list.d/debian.sources 2>/dev/null || true)
  [ -n "$mirror" ] || mirror=$(awk '$1=="deb"{print $2; exit}' /etc/apt/sources.list)
  mkdir -p "$dir/lists/partial"; printf 'deb %s %s main\n' "$mirror" trixie "$mirror" sid >"$dir/sources.list"
  apt=(-o "Dir::Etc::sourcelist=$dir/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::Lists=$dir/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
  apt-get "${apt[@]}" update -qq >&2; cd "$dir"; apt-get "${apt[@]}" download etcd-server etcd-client >&2 2>&1 || true
  for f in etcd-*.deb; do dpkg -x "$f" "$dir/root"; done; rm -rf "$dir/lists"
fi
"$bin/etcd" --version >&2; echo "$bin"

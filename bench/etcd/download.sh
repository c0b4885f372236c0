#!/usr/bin/env bash
# download.sh [DIR]: downloads the etcd version that the benchmarks compare with, and prints the directory of its
# programs. The packages come from Debian's newer suites on the mirror that apt uses. They are unpacked into DIR
# (default: a directory under TMPDIR), so the system's own etcd is not replaced.
set -euo pipefail
version=3.5.30
dir=${1:-${TMPDIR:-/tmp}/kvorum-etcd-$version}; bin=$dir/root/usr/bin
if [ ! -x "$bin/etcd" ] || [ ! -x "$bin/etcdctl" ]; then
  mirror=$(awk '$1=="URIs:"{print $2; exit}' /etc/apt/sources.list.d/debian.sources 2>/dev/null || true)
  [ -n "$mirror" ] || mirror=$(awk '$1=="deb"{print $2; exit}' /etc/apt/sources.list)
  mkdir -p "$dir/lists/partial"; printf 'deb %s %s main\n' "$mirror" testing "$mirror" sid >"$dir/sources.list"
  apt=(-o "Dir::Etc::sourcelist=$dir/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::Lists=$dir/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
  apt-get "${apt[@]}" update -qq >&2
  package=$(apt-cache "${apt[@]}" madison etcd-server | awk -v prefix="$version-" 'index($3, prefix) == 1 && !found++ {print $3}')
  if [ -z "$package" ]; then
    echo "Debian does not offer etcd $version: download it from etcd's releases and set ETCD_BIN to its directory" >&2
    exit 1
  fi
  cd "$dir"; apt-get "${apt[@]}" download "etcd-server=$package" "etcd-client=$package" >&2
  for f in etcd-*.deb; do dpkg -x "$f" "$dir/root"; done; rm -rf "$dir/lists"
fi
echo "$bin"

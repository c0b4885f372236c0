#!/usr/bin/env bash
# download.sh [DIR]: downloads the etcd version that the benchmarks compare with, and prints the directory of its
# programs. The packages come from Debian's newer suites on the mirror that apt uses. They are unpacked into DIR
# (default: a directory under TMPDIR), so the system's own etcd is not replaced.
set -euo pipefail
version=3.5.30
dir=${1:-${TMPDIR:-/tmp}/kvorum-etcd-$version}; bin=$dir/root/usr/bin
if [ ! -x "$bin/etcd" ] || [ ! -x "$bin/etcdctl" ]; then
  if ! "$(dirname "$0")/../debian-packages.sh" "$dir" "$version" etcd-server etcd-client; then
    echo "cannot download etcd $version: get it from etcd's releases and set ETCD_BIN to its directory" >&2
    exit 1
  fi
fi
echo "$bin"

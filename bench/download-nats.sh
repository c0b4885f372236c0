#!/usr/bin/env bash
# download-nats.sh [DIR]: downloads the NATS server that the benchmarks compare with into DIR (default: a directory
# under TMPDIR), and prints the directory of the program. Debian 12's own version has no `sync_interval` setting.
set -euo pipefail
version=2.15.1
dir=${1:-${TMPDIR:-/tmp}/kvorum-nats-$version}; bin=$dir/root/usr/sbin
if [ ! -x "$bin/nats-server" ] && ! "$(dirname "$0")/debian-packages.sh" "$dir" "$version" nats-server; then
  echo "cannot download NATS $version: get it from NATS's releases and set NATS_BIN to its directory" >&2
  exit 1
fi
echo "$bin"

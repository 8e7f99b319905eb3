#!/usr/bin/env bash
# Runs a command on Linux x64 with the properties of macOS that matter to RaftMQ: the platform
# `darwin`, O_EXLOCK, no /proc, one loopback address, and a long TMPDIR. This is not macOS.
#
# Run it in an installed copy of the checkout, because it changes node_modules. Needs cc, unshare and ip.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

if [ "${1:-}" != --in-namespace ]; then
  # Each native package gets its Linux build under the name of its macOS build.
  for linux in node_modules/@*/*linux-x64*; do
    ln -sfn "$(basename "$linux")" "${linux%linux-x64*}darwin-x64"
  done
  rm -rf node_modules/rocksdb-native/prebuilds/darwin-x64
  ln -s linux-x64 node_modules/rocksdb-native/prebuilds/darwin-x64
  as_root=()
  [ "$(id -u)" = 0 ] || as_root=(--map-root-user)
  exec unshare --net "${as_root[@]}" bash "$0" --in-namespace "$@"
fi
shift

ip link set lo up
ip address add 127.0.0.1/32 dev lo
ip address del 127.0.0.1/8 dev lo
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cc -shared -fPIC -o "$work/exclusive-open.so" "$here/exclusive-open.c" -ldl
export TMPDIR=$work/var/folders/zz/zyxvpxvq6csfxvn_n0000000000000/T/
mkdir -p "$TMPDIR"
LD_PRELOAD=$work/exclusive-open.so NODE_OPTIONS="--require \"$here/platform.js\"" "$@"

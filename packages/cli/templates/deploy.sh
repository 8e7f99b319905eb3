#!/bin/sh
# Installs, upgrades or reconfigures the cluster: copies each directory in hosts/ to its host with
# SSH, and runs install.sh there, on one host at a time. It stops at the first host that fails, and
# finally waits until the cluster serves requests. You can run it again at any time.
#
#   sh deploy.sh [--no-doctor] [PACKAGE] [HOST...]
#
# PACKAGE is the release archive, the npm package of raftmq or, for Compose, the output of
# `docker save`. The SSH user must be root, or have sudo without a password. To choose the user, set
# SSH_USER.
set -eu

directory=$(CDPATH= cd "$(dirname "$0")" && pwd)
fail() {
  echo "deploy.sh: $*" >&2
  exit 1
}

staging=$(mktemp -d)
trap 'rm -r "$staging"' EXIT
doctor=yes
if [ "${1-}" = --no-doctor ]; then
  doctor=
  shift
fi
package=
if [ -f "${1-}" ]; then
  package=package.tgz
  cp "$1" "$staging/$package"
  shift
fi
[ $# -gt 0 ] || set -- $(ls "$directory/hosts")
for host; do
  [ -d "$directory/hosts/$host" ] || fail "$host is neither a package file nor a host in $directory/hosts"
done

# The copy is in a private directory, which is deleted afterward.
remote='set -e; copy=$(mktemp -d); trap "rm -r $copy" EXIT; mkdir $copy/files; cd $copy/files; tar -xmof -
  sudo=; [ $(id -u) = 0 ] || sudo="sudo -n"; $sudo bash install.sh'
while [ $# -gt 0 ]; do
  host=$1
  shift
  echo "== $host"
  tar -cf - -C "$directory/hosts/$host" . ${package:+-C "$staging" $package} |
    ssh "${SSH_USER:+$SSH_USER@}$host" "sh -c '$remote $package'" ||
    fail "stopped at $host${1:+, before $*}. Correct the error above, and run the command again"
done
[ -n "$doctor" ] || exit 0

echo '== waiting for the cluster'
attempt=0
while :; do
  attempt=$((attempt + 1))
  code=0
  report=$(raftmq doctor --context @CONTEXT@ 2>&1) || code=$?
  # With code 3, requests are served, and the finding may only be a replica that is still starting.
  case $code in
    1) [ $attempt -lt 30 ] || break ;;
    3) [ $attempt -lt 5 ] || break ;;
    *) break ;;
  esac
  sleep 2
done
echo "$report"
[ $code = 0 ] || [ $code = 3 ] ||
  fail 'the hosts are installed, but "raftmq doctor" fails. A new broker group needs all its hosts, and open ports between them'

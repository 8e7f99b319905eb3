#!/usr/bin/env bash
# build-on-stand-in.sh BASE ARG...: runs `docker build ARG...` on a machine that cannot pull BASE, an
# image such as node:24-bookworm-slim. It needs mmdebstrap, the Debian archive and an npm registry.
#
# A stand-in replaces BASE: Debian's minimal system, Node.js, npm and the user node. It also has this
# machine's npm registry, CA certificates and apt options, so that RUN instructions can download.
#
# The stand-in is cached as raftmq-stand-in, and has the name of BASE only during the build. Any other
# build on it fails, so a release cannot use it even if this script is killed before it removes the name.
set -euo pipefail

fail() { echo "$*" >&2 && exit 1; }

base=$1
[[ $base =~ ^node:([0-9]+)-([a-z]+)-slim$ ]] ||
  fail "cannot create a stand-in for $base: pull that image, or add support for it to $0"
node_major=${BASH_REMATCH[1]}
debian_release=${BASH_REMATCH[2]}
# The major version that Node.js 24 includes.
npm_major=11

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/image/root
apt_options=$root/etc/apt/apt.conf.d/99-host

copy_settings() {
  local certificates=${NODE_EXTRA_CA_CERTS:-/etc/ssl/certs/ca-certificates.crt}
  mkdir -p "$root/usr/local/etc" "$(dirname "$apt_options")"
  cp "$certificates" "$root/usr/local/etc/host-ca.crt"
  printf '%s\n' "registry=$(npm config get registry)" cafile=/usr/local/etc/host-ca.crt \
    >"$root/usr/local/etc/npmrc"
  apt-config dump --no-empty Acquire | grep -v '^Acquire::IndexTargets' >"$apt_options"
}

# unpack_package SPEC DIRECTORY [MEMBER]
unpack_package() {
  local file
  file=$(cd "$work" && npm pack --loglevel=error "$1")
  mkdir -p "$2"
  tar -xzf "$work/$file" -C "$2" --strip-components=1 --no-same-owner "${@:3}"
}

create_stand_in() {
  command -v mmdebstrap >/dev/null ||
    fail "cannot create a stand-in for $base: mmdebstrap is missing; run .ci/install-tools jobs"
  mmdebstrap --variant=minbase --aptopt="$apt_options" "$debian_release" "$work/image/debian.tar"
  unpack_package "node-linux-$(node -p process.arch)@$node_major" "$root/usr/local" package/bin/node
  unpack_package "npm@$npm_major" "$root/usr/local/lib/node_modules/npm"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
  chmod -R a+rX "$root"
  cat >"$work/image/Dockerfile" <<END
FROM scratch
ADD debian.tar /
COPY root /
RUN useradd --uid 1000 --user-group --create-home --shell /bin/bash node
LABEL raftmq.stand-in=$base
ONBUILD ARG ALLOW_STAND_IN
ONBUILD RUN [ "\$ALLOW_STAND_IN" = true ] || { echo "$base is a stand-in for the tests of RaftMQ; remove it with: docker rmi $base"; exit 1; }
END
  docker build --network host --tag "$stand_in" "$work/image"
}

copy_settings
digest=$(cat "$0" "$apt_options" "$root"/usr/local/etc/* | sha256sum)
stand_in=raftmq-stand-in:${base#node:}-${digest:0:12}

# One build at a time, so that no build removes the name while another needs it.
exec 9<"$0"
flock 9
docker image inspect "$stand_in" &>/dev/null || create_stand_in >&2
trap 'rm -rf "$work"; docker rmi "$base" >/dev/null' EXIT
docker tag "$stand_in" "$base"
docker build --network host --build-arg ALLOW_STAND_IN=true "${@:2}"

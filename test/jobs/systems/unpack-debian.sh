#!/usr/bin/env bash
# debian-arm64.sh DIRECTORY: unpacks Node.js of Debian 13 for arm64 with its libraries into
# DIRECTORY/root, and libatomic into DIRECTORY/libatomic. Needs apt, but not root.
set -euo pipefail
state=$1/apt
mkdir -p "$state"/{lists,archives}/partial "$state/empty"
touch "$state/status"
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keyring] http://deb.debian.org/debian trixie main" >"$state/sources.list"
apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Acquire::Languages=none
  -o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)" -o "Dir::State=$state"
  -o "Dir::State::status=$state/status" -o "Dir::Cache=$state"
  -o "Dir::Etc::SourceList=$state/sources.list" -o "Dir::Etc::SourceParts=$state/empty")
"${apt[@]}" update
"${apt[@]}" install --yes --download-only --no-install-recommends nodejs libatomic1
for package in "$state"/archives/*.deb; do
  if [[ $package == */libatomic1_* ]]; then target=libatomic; else target=partial; fi
  dpkg-deb --extract "$package" "$1/$target"
done
ln -sfn usr/lib "$1/partial/lib"
mv "$1/partial" "$1/root"
rm -r "$state"

#!/usr/bin/env bash
# unpack-debian.sh DIRECTORY RELEASE ARCHITECTURE PACKAGE...: unpacks Debian packages and their
# dependencies into DIRECTORY/root, and libatomic into DIRECTORY/libatomic. Needs apt, but not root.
set -euo pipefail
state=$1/apt
mkdir -p "$state"/{lists,archives}/partial "$state/empty"
touch "$state/status"
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keyring] http://deb.debian.org/debian $2 main" >"$state/sources.list"
apt=(apt-get -qq -o "APT::Architecture=$3" -o "APT::Architectures=$3" -o Acquire::Languages=none
  -o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)" -o "Dir::State=$state"
  -o "Dir::State::status=$state/status" -o "Dir::Cache=$state"
  -o "Dir::Etc::SourceList=$state/sources.list" -o "Dir::Etc::SourceParts=$state/empty")
"${apt[@]}" update
"${apt[@]}" install --yes --download-only --no-install-recommends "${@:4}"
for package in "$state"/archives/*.deb; do
  if [[ $package == */libatomic1_* ]]; then target=libatomic; else target=partial; fi
  dpkg-deb --extract "$package" "$1/$target"
done
[[ -e $1/partial/lib ]] || ln -s usr/lib "$1/partial/lib"
mv "$1/partial" "$1/root"
rm -r "$state"

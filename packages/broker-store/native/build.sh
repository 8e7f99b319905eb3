#!/bin/sh
# Compiles compat.c for both architectures. The results are committed, so that no installation needs
# a compiler. On Debian 12 for x64, with gcc and gcc-aarch64-linux-gnu, they are reproducible.
set -eu
cd "$(dirname "$0")"
flags='-shared -fPIC -O2 -Wall -Werror -fexceptions -nostartfiles -s -Wl,-z,now,-z,noseparate-code'
x86_64-linux-gnu-gcc $flags -o compat-x64.so compat.c
aarch64-linux-gnu-gcc $flags -o compat-arm64.so compat.c
chmod 644 compat-*.so

#!/usr/bin/env bash
# Installs the files of this directory on this host, and starts the services. Run it as root:
#
#   bash install.sh [PACKAGE]
#
# PACKAGE is the npm package of raftmq or, for Compose, the output of `docker save`. On a host that
# is already installed, the script replaces only the certificates, and starts or stops nothing.
set -euo pipefail
shopt -s extglob nullglob
umask 022
# The search path of systemd services.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

package=${1:+$(realpath "$1")}
cd "$(dirname "$0")"
etc=/etc/raftmq
data=/var/lib/raftmq
start_timeout_s=120

# The port that shows that a service has started.
declare -A ports=([broker]=5557)
if [[ -e namesrv.yaml ]]; then ports[namesrv]=9876; fi
if [[ -e console.env ]]; then ports[console]=$(sed -n 's/^CONSOLE_PORT=//p' console.env); fi

fail() {
  echo "install.sh: $*" >&2
  exit 1
}
has() { command -v "$1" >/dev/null; }
is_open() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
uses_compose() { [[ -e compose.yaml ]]; }
compose() { docker compose --project-directory $etc "$@"; }

check_host() {
  [[ $EUID == 0 ]] || fail 'run this script as root'
  if [[ -e $etc/tls.key ]]; then
    [[ $(<tls.key) == "$(<$etc/tls.key)" ]] ||
      fail "$etc/tls.key belongs to another host or cluster; nothing was changed. Check the address of this host"
    return
  fi
  local used=($etc/broker.yam[l] $etc/cluster-secre[t] $data/!(lost+found)) port
  [[ ${#used[@]} == 0 ]] ||
    fail "${used[0]} belongs to another installation; nothing was changed. Move $etc and $data away, or use another host"
  for port in "${ports[@]}" 8081 10909 10911 10912 ${ports[namesrv]:+5558}; do
    if is_open "$port"; then fail "port $port is in use; nothing was changed. Stop the program that listens on it"; fi
  done
}

install_program() {
  if uses_compose; then
    docker compose version >/dev/null || fail 'install Docker Engine and its Compose plugin'
    if [[ $package ]]; then docker load --quiet --input "$package"; fi
    return
  fi
  [[ -d /run/systemd/system ]] || fail 'this host does not run systemd; for containers, use "raftmq init --compose"'
  if [[ $package ]]; then
    has npm || fail "npm is not in $PATH; install Node.js 20.19 or newer system-wide"
    npm install --global --no-audit --no-fund --loglevel=error "$package"
  fi
  has raftmq || fail "raftmq is not in $PATH; give its package (raftmq-cli-VERSION.tgz) as an argument"
}

add_user() {
  id "$1" &>/dev/null || useradd --system --user-group --shell /usr/sbin/nologin "$1"
}

# An operator may have installed a certificate with another key, or replaced the CA.
is_renewal() {
  case $1 in
    tls.crt) [[ $(<$etc/ca.crt) == *"$(<ca.crt)"* ]] ;;
    console.crt) [[ $(<$etc/console.key) == "$(<console.key)" ]] ;;
    *) false ;;
  esac
}

# put MODE GROUP DIRECTORY FILE...: installs the files that this host has. Replaces only certificates.
put() {
  local file
  for file in "${@:4}"; do
    [[ -e $file ]] || continue
    if [[ -e $3/$file ]]; then
      if [[ $(<"$file") == "$(<"$3/$file")" ]]; then continue; fi
      if ! is_renewal "$file"; then
        echo "kept $3/$file, which differs from your copy"
        continue
      fi
      echo "replacing $3/$file"
    fi
    install -D -m "$1" -o root -g "$2" "$file" "$3/$file.new"
    sync "$3/$file.new"
    mv "$3/$file.new" "$3/$file"
  done
}

install_files() {
  add_user raftmq
  if [[ -e console.env ]]; then add_user raftmq-console; fi
  put 640 raftmq $etc tls.key cluster-secret admin-password broker.env
  put 640 raftmq-console $etc console.key
  put 644 root $etc *.crt *.yaml console.env
  put 644 root /etc/systemd/system *.service
}

start_services() {
  if ! uses_compose; then
    systemctl daemon-reload
    systemctl enable --quiet --now *.service
    return
  fi
  install -d -m 700 -o raftmq -g raftmq $data
  # The containers run as this host's service users: the image's user ID may belong to a person here.
  {
    echo "NODE_USER=$(id -u raftmq):$(id -g raftmq)"
    if [[ -e console.env ]]; then echo "CONSOLE_USER=$(id -u raftmq-console):$(id -g raftmq-console)"; fi
  } >$etc/.env
  compose up --detach
}

await_service() {
  SECONDS=0
  until is_open "${ports[$1]}"; do
    if ((SECONDS > start_timeout_s)); then
      if uses_compose; then compose logs --tail 20 "$1"; else journalctl --no-pager -n 20 -u "raftmq-$1"; fi >&2
      fail "the $1 did not open port ${ports[$1]} within $start_timeout_s s; correct the error above on this host, whose settings are in $etc, and run the script again"
    fi
    sleep 0.5
  done
}

check_host
if [[ -e $etc/.installed ]]; then
  install_files
  echo "already installed; no service was started${package:+, and the package was not installed}"
  exit
fi
install_program
install_files
start_services
for service in "${!ports[@]}"; do await_service "$service"; done
touch $etc/.installed
echo "started: ${!ports[*]}"

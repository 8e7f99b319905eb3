#!/usr/bin/env bash
# Brings this host to the state of this directory. Run it as root, on one host at a time:
#
#   bash install.sh [PACKAGE]
#
# PACKAGE is the release archive, the npm package of raftmq or, for Compose, the output of
# `docker save`. On a host that is already installed, the script restarts the services whose program
# or settings have changed. You can run it again after an interruption.
set -euo pipefail
shopt -s extglob nullglob
umask 022
# The search path of systemd services.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

package=${1:+$(realpath "$1")}
cd "$(dirname "$0")"
etc=/etc/raftmq
declare -A data=([broker]=/var/lib/raftmq [witness]=/var/lib/raftmq-witness)
programs=/opt/raftmq
# The settings as this script last installed them, and a marker for each step that is still due.
state=$etc/.state
start_timeout_s=120
health_timeout_s=300
# The keys of a witness change with its node ID and with the cluster secret.
settings=(*.yaml *.env *.service *.conf check-*.sh witness-?(tls.)key)

# The port that shows that a service has started.
declare -A ports=()
if [[ -e broker.yaml ]]; then ports[broker]=5557; fi
if [[ -e witness.yaml ]]; then ports[witness]=5556; fi
if [[ -e namesrv.yaml ]]; then ports[namesrv]=9876; fi
if [[ -e console.env ]]; then ports[console]=$(sed -n 's/^CONSOLE_PORT=//p' console.env); fi
declare -A other_ports=([broker]='8081 10909 10911 10912' [witness]=10922 [namesrv]=5558)

fail() {
  echo "install.sh: $*" >&2
  exit 1
}
has() { command -v "$1" >/dev/null; }
is_open() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
is_same() { [[ -e $1 && -e $2 && $(<"$1") == "$(<"$2")" ]]; }
uses_compose() { [[ -e compose.yaml ]]; }
compose() { docker compose --project-directory $etc "$@"; }

# probe SERVICE PATH: prints the body of the response, and succeeds if its status is 200.
probe() {
  local response
  response=$(
    exec 2>/dev/null
    exec 3<>"/dev/tcp/127.0.0.1/${ports[$1]}" || exit
    printf 'GET %s HTTP/1.0\r\n\r\n' "$2" >&3
    timeout 10 cat <&3
  ) || response='no response'
  echo "${response#*$'\r\n\r\n'}"
  [[ $response == HTTP/1.?\ 200* ]]
}

path_of() { if [[ $1 == *.service ]]; then echo "/etc/systemd/system/$1"; else echo "$etc/$1"; fi; }

# Notes that the services which read this file must restart. Without a file, all must.
mark_restart() {
  local service
  for service in "${!ports[@]}"; do
    if [[ ${1:-compose.yaml} == @(compose.yaml|?(raftmq-)$service.*|$service-key) ]]; then touch "$state/restart-$service"; fi
  done
}

# The services that this directory adds to an installed host.
added_services() {
  local service
  for service in ${ports[broker]:+broker} ${ports[witness]:+witness}; do
    if [[ -e $etc/.installed && ! -e $state/$service.yaml && ! -e $etc/$service.yaml ]]; then echo $service; fi
  done
}

# check_unused SERVICE...: fails if something else has the data directory or a port of a service.
check_unused() {
  local service used port
  for service; do
    if [[ ${data[$service]-} ]]; then
      used=(${data[$service]}/!(lost+found))
      [[ ${#used[@]} == 0 ]] ||
        fail "${used[0]} belongs to another installation; nothing was changed. Move ${data[$service]} away, or use another host"
    fi
    for port in "${ports[$service]}" ${other_ports[$service]-}; do
      if is_open "$port"; then fail "port $port is in use; nothing was changed. Stop the program that listens on it"; fi
    done
  done
}

witness_name() { grep -E '^(cluster|brokerGroup|nodeId):' "$1"; }

# Whether this directory takes the cluster secret away from the witness that runs alone on this host.
restricts_witness() {
  [[ -e witness-key && ! -e broker.yaml && ! -e $etc/broker.yaml && -e $etc/witness.yaml && -e $etc/tls.key ]] &&
    [[ $(<$etc/ca.crt) == *"$(<ca.crt)"* && $(witness_name witness.yaml) == "$(witness_name $etc/witness.yaml)" ]]
}

check_host() {
  local key
  for key in tls.key witness-tls.key; do
    [[ -e $key && -e $etc/$key ]] || continue
    is_same $key $etc/$key ||
      fail "$etc/$key belongs to another host or cluster; nothing was changed. Check the address of this host"
    check_unused $(added_services)
    return
  done
  if restricts_witness; then return; fi
  local used=($etc/@(broker|witness).yaml $etc/cluster-secre[t])
  [[ ${#used[@]} == 0 ]] ||
    fail "${used[0]} belongs to another installation; nothing was changed. Move $etc and ${data[broker]} away, or use another host"
  check_unused "${!ports[@]}"
}

# Completes keepalived.conf with what only this host knows.
prepare_keepalived() {
  [[ -e keepalived.conf ]] || return 0
  has keepalived || fail 'the floating address needs keepalived; nothing was changed. Install it: "apt-get install keepalived" or "dnf install keepalived"'
  [[ -d /run/systemd/system ]] || fail 'the floating address needs systemd, which this host does not run; nothing was changed'
  has ip || fail 'the command "ip" is missing; nothing was changed. Install iproute2'
  local floating interface peer address own
  floating=$(sed -n '/virtual_ipaddress/{n;s/ //gp}' keepalived.conf)
  read -r _ interface _ own _ < <(ip -o address show to "$floating") ||
    fail "no interface of this host is in the subnet of the floating address $floating; nothing was changed. Use a load balancer instead"
  [[ ${own#*/} == "${floating#*/}" ]] ||
    fail "the floating address $floating must have the prefix length of this host's address $own; nothing was changed. Correct it in cluster.json and in each keepalived.conf"
  sed -i "s|^\( *interface\) .*|\1 $interface|" keepalived.conf
  for peer in $(sed -n '/unicast_peer/,/}/{/[{}]/!p}' keepalived.conf); do
    [[ $peer == *[a-z]* && $peer != *:* ]] || continue
    read -r address _ < <(getent ahostsv4 "$peer") || fail "this host cannot resolve $peer; nothing was changed. Add it to DNS or to /etc/hosts"
    sed -i "s|^\( *\)$peer\$|\1$address|" keepalived.conf
  done
}

# Otherwise this host would claim an address that the operator has given up.
remove_keepalived() {
  [[ -e $state/keepalived.conf ]] || return 0
  echo 'removing the floating address'
  if [[ -e $(path_of raftmq-keepalived.service) ]]; then systemctl disable --quiet --now raftmq-keepalived; fi
  local file
  for file in raftmq-keepalived.service check-broker.sh keepalived.conf; do rm -f "$(path_of $file)" $state/$file; done
}

# A reload keeps the address where it is.
start_keepalived() {
  [[ -e keepalived.conf ]] || { remove_keepalived; return; }
  systemctl daemon-reload
  if [[ -e $state/reload-keepalived ]] && systemctl is-active --quiet raftmq-keepalived; then systemctl reload raftmq-keepalived; fi
  systemctl enable --quiet --now raftmq-keepalived
  rm -f $state/reload-keepalived
}

# A file that was edited on this host is kept, so it must not have changed in this directory too.
check_edits() {
  local file path
  for file in "${settings[@]}"; do
    path=$(path_of "$file")
    [[ ! -e $path ]] || is_same "$file" "$path" || is_same "$state/$file" "$path" || is_same "$state/$file" "$file" ||
      fail "$path was edited on this host, and your copy has changed too; nothing was changed. Merge the edits into your copy, and delete the file on the host"
  done
}

# Puts the package beside the running version, and sets `program` to the command that is to run.
unpack_program() {
  program=$(command -v raftmq) || true
  if uses_compose; then
    docker compose version >/dev/null || fail 'install Docker Engine and its Compose plugin'
    return
  fi
  [[ -d /run/systemd/system ]] || fail 'this host does not run systemd; for containers, use "raftmq init --compose"'
  has node || fail "node is not in $PATH; install Node.js 20.19 or newer system-wide"
  if [[ ! $package ]]; then
    [[ $program ]] || fail "raftmq is not in $PATH; give the release archive or the npm package as an argument"
    return
  fi
  local directory=$programs/$checksum
  program=$directory/bin/raftmq
  [[ ! -d $directory ]] || return 0
  rm -rf $programs/.partial
  mkdir -p $programs/.partial
  if tar -tzf "$package" package/package.json &>/dev/null; then
    has npm || fail "npm is not in $PATH; install it, or give the release archive"
    npm install --global --prefix $programs/.partial --ignore-scripts --no-audit --no-fund --loglevel=error "$package"
  else
    tar -xzof "$package" -C $programs/.partial --strip-components=1
  fi
  $programs/.partial/bin/raftmq --version || fail 'the package has no raftmq command that runs on this host; nothing was changed'
  sync -f $programs
  mv $programs/.partial "$directory"
}

check_settings() {
  uses_compose && return
  local service
  for service in ${ports[broker]:+broker} ${ports[namesrv]:+namesrv} ${ports[witness]:+witness}; do
    "$program" $service --config $service.yaml --print-config >/dev/null ||
      fail "$service.yaml is invalid; nothing was changed. Correct your copy of it"
  done
}

select_program() {
  [[ $package && ! ( -e $state/package && $(<$state/package) == "$checksum" ) ]] || return 0
  mark_restart
  if uses_compose; then
    docker load --quiet --input "$package"
  else
    touch "$programs/$checksum"
    ln -sfn "$program" /usr/local/bin/raftmq
  fi
  echo "$checksum" >$state/package
}

# Keeps the current version and the one before it, from which other commands may still run.
delete_old_programs() {
  [[ -d $programs ]] || return 0
  ls -t $programs | tail -n +3 | while read -r name; do rm -r "${programs:?}/$name"; done
}

add_user() {
  id "$1" &>/dev/null || useradd --system --user-group --shell /usr/sbin/nologin "$1"
}

# An operator may have edited a setting here, installed a certificate with another key, or replaced
# the CA. The keys and secrets of a broker are never replaced.
may_replace() {
  case $1 in
    tls.crt) [[ $(<$etc/ca.crt) == *"$(<ca.crt)"* ]] ;;
    witness-tls.crt) [[ $(<$etc/ca.crt) == *"$(<ca.crt)"* ]] && is_same $etc/witness-tls.key witness-tls.key ;;
    console.crt) is_same $etc/console.key console.key ;;
    *) is_same "$state/$1" "$(path_of "$1")" ;;
  esac
}

# put MODE GROUP FILE...: installs the files that this host has.
put() {
  local file path
  for file in "${@:3}"; do
    path=$(path_of "$file")
    if [[ ! -e $file ]] || is_same "$file" "$path"; then continue; fi
    if [[ -e $path ]]; then
      if ! may_replace "$file"; then
        echo "kept $path, which differs from your copy"
        continue
      fi
      echo "replacing $path"
    fi
    if [[ $file == @(*.yaml|*.env|*.service|witness-key) ]]; then mark_restart "$file"; fi
    if [[ $file == keepalived.conf ]]; then touch $state/reload-keepalived; fi
    install -D -m "$1" -o root -g "$2" "$file" "$path.new"
    sync "$path.new"
    mv "$path.new" "$path"
  done
}

install_files() {
  add_user raftmq
  if [[ -e console.env ]]; then add_user raftmq-console; fi
  put 640 raftmq tls.key cluster-secret admin-password broker.env witness-key witness-tls.key
  put 640 raftmq-console console.key
  put 644 root *.crt *.yaml console.env *.service *.conf check-*.sh
  cp "${settings[@]}" $state/
}

# start_services SERVICE...: starts them for the first time.
start_services() {
  local service
  if ! uses_compose; then
    systemctl daemon-reload
    systemctl enable --quiet --now "${@/#/raftmq-}"
    return
  fi
  for service; do
    if [[ ${data[$service]-} ]]; then install -d -m 700 -o raftmq -g raftmq ${data[$service]}; fi
  done
  # The containers run as this host's service users: the image's user ID may belong to a person here.
  {
    echo "NODE_USER=$(id -u raftmq):$(id -g raftmq)"
    if [[ -e console.env ]]; then echo "CONSOLE_USER=$(id -u raftmq-console):$(id -g raftmq-console)"; fi
  } >$etc/.env
  compose up --detach "$@"
}

has_exited() { ! uses_compose && systemctl is-failed --quiet "raftmq-$1"; }

fail_with_log() {
  if uses_compose; then compose logs --tail 20 "$1"; else journalctl --no-pager -n 20 -u "raftmq-$1"; fi >&2
  fail "the $1 $2; correct the error above, and run the script again"
}

await_port() {
  SECONDS=0
  until is_open "${ports[$1]}"; do
    if has_exited "$1"; then fail_with_log "$1" 'has exited'; fi
    if ((SECONDS > start_timeout_s)); then fail_with_log "$1" "did not open port ${ports[$1]} within $start_timeout_s s"; fi
    sleep 0.5
  done
}

await_ready() {
  local reason
  SECONDS=0
  until reason=$(probe "$1" /readyz); do
    if has_exited "$1"; then fail_with_log "$1" 'has exited'; fi
    if ((SECONDS > health_timeout_s)); then fail_with_log "$1" "is not ready after $health_timeout_s s ($reason)"; fi
    sleep 0.5
  done
}

await_may_stop() {
  local reason
  SECONDS=0
  while is_open "${ports[$1]}" && ! reason=$(probe "$1" /stopz); do
    ((SECONDS <= health_timeout_s)) ||
      fail "the $1 was not restarted, because its broker group needs it: $reason. Run the script again when the other members are healthy"
    sleep 1
  done
}

# An added service cannot become ready before the other hosts of its broker group are installed.
start_added_services() {
  local marker service
  for marker in $state/start-*; do
    service=${marker##*-}
    start_services $service
    await_port $service
    rm -f $state/restart-$service $marker
    echo "started: $service"
  done
}

restart_services() {
  local service
  uses_compose || systemctl daemon-reload
  for service in namesrv console broker witness; do
    if [[ -e $state/restart-$service ]]; then
      if [[ $service == @(broker|witness) ]]; then await_may_stop $service; fi
      echo "restarting the $service"
      if uses_compose; then compose up --detach --force-recreate $service; else systemctl restart raftmq-$service; fi
      mv $state/{restart,await}-$service
    fi
    [[ -e $state/await-$service ]] || continue
    if [[ $service == @(broker|witness) ]]; then await_ready $service; else await_port $service; fi
    rm $state/await-$service
  done
}

[[ $EUID == 0 ]] || fail 'run this script as root'
# An earlier run can outlive its SSH connection.
exec 9>/run/raftmq-install.lock
flock 9
checksum=${package:+$(sha256sum "$package" | cut -c 1-16)}
check_host
prepare_keepalived
check_edits
unpack_program
check_settings
mkdir -p $etc
install -d -m 700 $state
select_program
for service in $(added_services); do touch $state/start-$service; done
install_files
if [[ -e $etc/.installed ]]; then
  start_added_services
  restart_services
  if restricts_witness && ! grep -q '^clusterSecretFile:' $etc/witness.yaml; then
    echo 'deleting the cluster secret and the node certificate'
    rm -f $etc/{cluster-secret,tls.crt,tls.key}
  fi
  start_keepalived
  delete_old_programs
  echo 'up to date'
  exit
fi
start_services "${!ports[@]}"
start_keepalived
for service in "${!ports[@]}"; do await_port "$service"; done
rm -f $state/restart-*
touch $etc/.installed
echo "started: ${!ports[*]}"

#!/usr/bin/env bash
# hosts.sh up DIR COUNT: runs a workstation (10.0.0.200) and COUNT hosts (10.0.0.1 and so on) until
# standard input closes. Needs root.
#
# A host has its own namespaces, a copy-on-write view of this machine's root file system, and systemd
# as PID 1 with no service but the journal. `DIR/enter COMMAND...` runs a command on the workstation.
# There, DIR/bin/ssh stands in for SSH: it runs its command in the namespaces of a host.
set -euo pipefail
script=$(realpath "$0")
dir=$2

up() {
  cgroup=$(findmnt -n -t cgroup2 -o TARGET | head -1)$(sed -n 's/^0:://p' /proc/self/cgroup)/raftmq-hosts-$$
  mkdir "$cgroup"
  export cgroup
  trap 'find "$cgroup" -depth -type d -delete' EXIT
  unshare --net --mount --pid --fork --kill-child bash "$script" workstation "$dir" "$1"
}

workstation() {
  local pid n
  read -r pid _ </proc/self/stat
  mount -t proc none /proc
  ip link set lo up
  ip link add switch type bridge
  ip address add 10.0.0.200/24 dev switch
  ip link set switch up
  mkdir -p "$dir/bin"
  cat >"$dir/bin/ssh" <<END
#!/bin/sh
exec nsenter --all --target "\$(cat "$dir/\$1.pid")" env -i HOME="$HOME" PATH=/usr/local/bin:/usr/sbin:/usr/bin npm_config_offline=true sh -c "\$2"
END
  for n in $(seq "$1"); do
    mkdir "$cgroup/$n"
    (
      echo $BASHPID >"$cgroup/$n/cgroup.procs"
      exec unshare --cgroup --ipc --mount --net --pid --uts --fork bash "$script" host "$dir" "$n"
    ) &
    until [[ -s $dir/10.0.0.$n.pid ]]; do kill -0 $! && sleep 0.1 || exit; done
    ip link add "host$n" up master switch type veth peer name eth0 netns $!
    nsenter --net --target $! sh -ec "ip address add 10.0.0.$n/24 dev eth0; ip link set eth0 up; ip link set lo up"
    until [[ -S /proc/$(<"$dir/10.0.0.$n.pid")/root/run/booted ]]; do kill -0 $! && sleep 0.1 || exit; done
  done
  printf '#!/bin/sh\nexec nsenter --net --mount --pid --target %s env -C "%s" "$@"\n' "$pid" "$dir" >"$dir/enter"
  chmod +x "$dir/bin/ssh" "$dir/enter"
  echo ready
  cat >/dev/null
}

host() {
  local pid name layers=$dir/host$1 units=etc/systemd/system
  read -r pid _ </proc/self/stat
  echo "$pid" >"$dir/10.0.0.$1.pid"
  mkdir "$layers"
  mount -t tmpfs none "$layers"
  mkdir "$layers"/{upper,work,root}
  mount -t overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" none "$layers/root"
  cd "$layers/root"
  # Kernel settings and devices belong to the real machine.
  mount -t proc none proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro none sys
  mount -t cgroup2 none sys/fs/cgroup
  for name in dev run $units usr/lib/systemd/system{,-generators}; do mount -t tmpfs -o mode=755 none "$name"; done
  mount -t tmpfs none tmp
  cp -a /dev/{null,zero,random,urandom} dev/
  for name in sysinit basic multi-user network-online; do printf '[Unit]\nDescription=%s\n' $name >$units/$name.target; done
  cp /usr/lib/systemd/system/systemd-journald{.service,.socket,-dev-log.socket} $units/
  echo 'Wants=systemd-journald.service' >>$units/multi-user.target
  printf '[Socket]\nListenStream=/run/booted\n' >$units/booted.socket
  printf '[Service]\nExecStart=/bin/true\n' >$units/booted.service
  echo 'Wants=booted.socket' >>$units/multi-user.target
  printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >etc/systemd/journald.conf
  for name in node npm; do
    [[ $(command -v $name) == /usr/* ]] || ln -sf "$(command -v $name)" usr/local/bin/
  done
  hostname "host$1"
  # systemd sets the host name again from this file.
  hostname >etc/hostname
  mkdir old-root
  pivot_root . old-root
  umount --lazy /old-root
  mount --make-rshared /
  exec setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-sys_rawio,-audit_control \
    env -i container=raftmq-test /usr/lib/systemd/systemd --unit=multi-user.target
}

"$1" "$3"

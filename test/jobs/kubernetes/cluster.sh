#!/usr/bin/env bash
# A Kubernetes cluster of three nodes on one Linux machine, without Docker or virtual machines.
#
#   cluster.sh up DIR             starts it; DIR/bin has kubectl and helm, and DIR/logs the logs
#   cluster.sh load DIR ARCHIVE   imports an image archive on every node
#   cluster.sh link DIR NODE up|down   connects a node such as node1 to the network, or disconnects it
#   cluster.sh down DIR           stops it and deletes DIR
#
# It needs root, cgroup v1, micromamba and apt. The control plane and each node have their own
# network, mount, PID and cgroup namespaces, so the machine's settings do not change, and pods cannot
# reach the machine's network. Volumes are directories: a claim can be raised, but nothing resizes it.
set -euo pipefail

script=$(readlink -f "$0")
tools=$(readlink -m "$script/../../../../.build/tools/kubernetes")
debian=$tools/debian
dir=$(readlink -m "${2:?usage: cluster.sh up|load|link|down DIR}")
export PATH=$tools/wrappers:$tools/bin:$debian/usr/bin:$debian/usr/sbin:$PATH:/usr/sbin
export KUBECONFIG=$dir/kubeconfig

nodes=(1 2 3)
volumes_per_node=40
control_ip=10.200.0.1
controllers=(blkio cpu cpuacct cpuset devices freezer memory pids systemd)

retry() {
  local attempt
  for attempt in {1..600}; do
    if "$@" &>/dev/null; then return; fi
    sleep 0.5
  done
  echo "\"$*\" still fails after $attempt attempts; see $dir/logs" >&2
  return 1
}

install_tools() {
  [[ -x $tools/bin/kubelet ]] ||
    micromamba create -q -y -p "$tools" -c conda-forge kubernetes-{server,node,client}=1.34.3 \
      kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4
  [[ -x $tools/wrappers/iptables ]] && return
  # The Debian packages are only extracted: installing them would start services.
  mkdir -p "$debian" "$tools/wrappers"
  cd "$debian"
  apt-get download -qq containerd containernetworking-plugins runc iptables libip{4,6}tc2 libxtables12
  for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
  local libraries=("$debian"/usr/lib/*-linux-gnu)
  for name in ip{6,}tables{-save,-restore,}; do
    cat >"$tools/wrappers/$name" <<END
#!/bin/sh
export LD_LIBRARY_PATH=$libraries XTABLES_LIBDIR=$libraries/xtables
exec $debian/usr/sbin/xtables-legacy-multi $name "\$@"
END
    chmod +x "$tools/wrappers/$name"
  done
}

# isolate NAME FUNCTION [ARG]: runs a function of this script as PID 1 of new namespaces, in child
# cgroups of the current ones.
isolate() {
  local controller path
  for controller in "${controllers[@]}"; do
    path=/sys/fs/cgroup/$controller$(sed -nE "s/^[0-9]+:([^:]*[,=])?$controller(,[^:]*)?://p" /proc/self/cgroup)
    # Controllers that share a hierarchy move together.
    [[ $path == */$1 ]] && continue
    mkdir -p "$path/$1"
    if [[ $controller == cpuset ]]; then cp "$path"/cpuset.{cpus,mems} "$path/$1"; fi
    if [[ $controller == cpu ]]; then echo 8192 >"$path/$1/cpu.shares"; fi
    echo $BASHPID >"$path/$1/cgroup.procs"
    if [[ $2 == run_control_plane ]]; then echo "$path/$1" >>"$dir/cgroups"; fi
  done
  exec unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child --mount-proc \
    bash "$script" "$2" "$dir" "${3:-}"
}

mount_private_system() {
  local controller
  umount --lazy /sys
  mount -t sysfs none /sys
  mount -t tmpfs none /sys/fs/cgroup
  mount -t tmpfs none /run
  for controller in "${controllers[@]}"; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "${controller/systemd/none,name=systemd}" none "/sys/fs/cgroup/$controller"
  done
  ip link set lo up
}

# daemon LOG COMMAND...
daemon() { "${@:2}" &>"$dir/logs/$1.log" & }

run_control_plane() {
  unset {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY
  mount_private_system
  ip link add switch type bridge
  ip address add $control_ip/24 dev switch
  ip link set switch up
  daemon etcd etcd --data-dir="$dir/etcd" --unsafe-no-fsync
  daemon apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 \
    --advertise-address=$control_ip --service-cluster-ip-range=10.96.0.0/16 --cert-dir="$dir" \
    --authorization-mode=RBAC --token-auth-file="$dir/tokens.csv" \
    --kubelet-preferred-address-types=InternalIP \
    --service-account-issuer=https://kubernetes.default.svc \
    --service-account-{signing-,}key-file="$dir/accounts.key"
  retry kubectl get --raw /readyz
  local common=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  daemon scheduler kube-scheduler "${common[@]}"
  daemon controllers kube-controller-manager "${common[@]}" --root-ca-file="$dir/apiserver.crt" \
    --service-account-private-key-file="$dir/accounts.key"
  # The same cache time as with kubeadm.
  cat >"$dir/Corefile" <<END
. {
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG
    ttl 30
  }
  cache 30
}
END
  daemon coredns coredns -conf "$dir/Corefile"
  for node in "${nodes[@]}"; do
    daemon "node$node" isolate "node$node" run_node "$node"
    echo $! >"$dir/node$node.pid"
    retry test -d "$dir/node$node"
    ip link add "node$node" master switch type veth peer name eth0 netns $!
    ip link set "node$node" up
    ip route add "10.201.$node.0/24" via "10.200.0.1$node"
  done
  wait
}

run_node() {
  local node=$1 state=$dir/node$1 other setting
  hostname "node$node"
  mount_private_system
  mkdir -p "$state"/{lib,log,cni} $(seq -f "$state/lib/volumes/%g" $volumes_per_node)
  mount --bind "$state/lib" /var/lib
  mount --bind "$state/log" /var/log
  mount --make-rshared /
  # The kubelet insists on these kernel settings. It reads copies, and the kernel keeps its own.
  for setting in kernel/keys/root_maxbytes=25000000 kernel/keys/root_maxkeys=1000000 kernel/panic=10 \
    kernel/panic_on_oops=1 vm/overcommit_memory=1 vm/panic_on_oom=0; do
    echo "${setting#*=}" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
  done
  retry ip address add "10.200.0.1$node/24" dev eth0
  ip link set eth0 up
  ip route add default via $control_ip
  for other in "${nodes[@]}"; do
    [[ $other == "$node" ]] || ip route add "10.201.$other.0/24" via "10.200.0.1$other"
  done
  sysctl -qw net.ipv4.ip_forward=1
  cat >"$state/cni/pods.conflist" <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{ "type": "ptp",
  "ipam": { "type": "host-local", "subnet": "10.201.$node.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
  cat >"$state/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "localhost/pause:test"
cni = { bin_dir = "$debian/usr/lib/cni", conf_dir = "$state/cni" }
END
  cat >"$state/kubelet.yaml" <<END
kind: KubeletConfiguration
apiVersion: kubelet.config.k8s.io/v1beta1
clusterDomain: cluster.local
clusterDNS: [$control_ip]
resolvConf: ''
authorization: { mode: AlwaysAllow }
authentication: { webhook: { enabled: false }, anonymous: { enabled: true } }
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
# The nodes share the machine's disk, whose usage must not evict pods or images.
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
END
  daemon "containerd$node" containerd --config "$state/containerd.toml"
  retry ctr version
  daemon "kubelet$node" kubelet --config="$state/kubelet.yaml" --kubeconfig="$KUBECONFIG" \
    --node-ip="10.200.0.1$node" --node-labels="topology.kubernetes.io/zone=zone$node"
  # With zeros, kube-proxy does not change the kernel's connection tracking.
  daemon "proxy$node" kube-proxy --kubeconfig="$KUBECONFIG" --cluster-cidr=10.201.0.0/16 \
    --oom-score-adj=0 --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0
  wait
}

storage_objects() {
  cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: 'true' } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
END
  for node in "${nodes[@]}"; do
    for volume in $(seq $volumes_per_node); do
      cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: node$node-$volume }
spec:
  storageClassName: local
  accessModes: [ReadWriteOnce]
  capacity: { storage: 100Gi }
  local: { path: /var/lib/volumes/$volume }
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [node$node] }]
END
    done
  done
}

up() {
  [[ -d /sys/fs/cgroup/memory ]] || { echo 'this machine does not have cgroup v1' >&2; exit 1; }
  (install_tools)
  mkdir -m 700 "$dir" "$dir/bin" "$dir/logs"
  local token
  token=$(openssl rand -hex 24)
  echo "$token,admin,admin,system:masters" >"$dir/tokens.csv"
  openssl genrsa -out "$dir/accounts.key" 2048 2>/dev/null
  cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{ name: test, context: { cluster: test, user: admin } }]
clusters: [{ name: test, cluster: { server: 'https://$control_ip:6443', insecure-skip-tls-verify: true } }]
users: [{ name: admin, user: { token: $token } }]
END
  chmod 600 "$KUBECONFIG"
  (isolate "raftmq-kubernetes-$$" run_control_plane) </dev/null &>"$dir/logs/control.log" &
  echo $! >"$dir/pid"
  for name in kubectl helm; do
    cat >"$dir/bin/$name" <<END
#!/bin/sh
export KUBECONFIG=$KUBECONFIG KUBECACHEDIR=$dir/cache HELM_CACHE_HOME=$dir/cache NO_PROXY=$control_ip
exec nsenter --net --target $! $tools/bin/$name "\$@"
END
    chmod +x "$dir/bin/$name"
  done
  retry test -e "$dir/logs/apiserver.log"
  retry "$dir/bin/kubectl" wait --for=condition=Ready --timeout=1s "${nodes[@]/#/node/node}"
  storage_objects | "$dir/bin/kubectl" create --validate=false -f - >/dev/null
}

load() {
  local control node pids=()
  control=$(pgrep -P "$(<"$dir/pid")")
  for node in "${nodes[@]}"; do
    # The recorded PID belongs to the PID namespace of the control plane.
    nsenter --pid --mount --target "$control" nsenter --mount --target "$(<"$dir/node$node.pid")" \
      ctr --namespace=k8s.io images import - <"$1" >/dev/null &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
}

link() { nsenter --net --target "$(<"$dir/pid")" ip link set "$1" "$2"; }

down() {
  [[ -e $dir/tokens.csv ]] || return 0
  # All other processes are in this one's PID namespace, and exit with it.
  if grep -qs run_control_plane "/proc/$(<"$dir/pid")/cmdline"; then kill -KILL "$(<"$dir/pid")"; fi
  while read -r path; do
    [[ ! -d $path ]] || retry find "$path" -depth -type d -exec rmdir {} +
  done <"$dir/cgroups"
  rm -rf "$dir"
}

case $1 in
  up | load | link | down | run_control_plane | run_node) "$1" "${@:3}" ;;
  *) echo "unknown command $1" >&2 && exit 2 ;;
esac

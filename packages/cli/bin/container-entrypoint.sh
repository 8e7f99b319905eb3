#!/bin/sh
# The entry point of the container image. The arguments are those of `raftmq`, or a command line
# for RocketMQ's image, whose working directory holds the start scripts.
case ${1-} in
  sh | bash | /bin/sh | /bin/bash | ./mq* | ./tools.sh) cd "$(dirname "$0")" || exit ;;
  mqnamesrv | mqbroker | mqproxy | mqshutdown | mqadmin | tools.sh) ;;
  *) exec raftmq "$@" ;;
esac

fail() {
  echo "raftmq: $*" >&2
  exit 2
}

# RocketMQ's instructions mount the volume here.
if [ "${RAFTMQ_DATA_DIR-}" = /var/lib/raftmq ] && [ -d /home/rocketmq/store ]; then
  export RAFTMQ_DATA_DIR=/home/rocketmq/store
fi

# They mount configuration files into RocketMQ's directory, whose name depends on its version.
conf='' other=''
if [ -n "${ROCKETMQ_HOME-}" ] && [ -d "$ROCKETMQ_HOME/conf" ]; then
  conf=$ROCKETMQ_HOME/conf
else
  for directory in /home/rocketmq/rocketmq*/conf /opt/rocketmq*/conf; do
    if [ -d "$directory" ]; then other=$conf conf=$directory; fi
  done
fi

# With a proxy, RocketMQ reads broker.conf even if no option names it.
case "$*" in
  *mq*' -c'* | *' -bc'* | *' --configFile'* | *' --brokerConfigPath'*) ;;
  *--enable-proxy* | *mqproxy*)
    if [ -n "$conf" ] && [ -f "$conf/broker.conf" ]; then
      fail "$conf/broker.conf is mounted, but the command does not read it; add \"-c $conf/broker.conf\""
    fi
    ;;
esac

# Replaces ../conf/ at the start of a path, also within the script of `sh -c`.
relative="(^|[[:space:]=<>\"'])(\./)?\.\./conf/"
for argument; do
  shift
  if printf '%s\n' "$argument" | grep -Eq "$relative"; then
    [ -n "$conf" ] ||
      fail "the command reads ../conf, but nothing is mounted in /home/rocketmq/rocketmq-VERSION/conf or /opt/rocketmq-VERSION/conf; mount the file there, give its absolute path, or omit the option to use the defaults"
    [ -z "$other" ] || fail "../conf can mean $other or $conf; give the absolute path of the file"
    argument=$(printf '%s\n' "$argument" | sed -E "s#$relative#\1$conf/#g")
  fi
  set -- "$@" "$argument"
done
exec "$@"

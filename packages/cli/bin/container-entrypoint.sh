#!/bin/sh
# The entry point of the container image. The arguments are those of `raftmq`, or a command line
# for RocketMQ's image, whose working directory holds the start scripts.
case ${1-} in
  sh | bash | /bin/sh | /bin/bash | ./mq*) cd "$(dirname "$0")" || exit ;;
  mqnamesrv | mqbroker | mqproxy | mqshutdown) ;;
  *) exec raftmq "$@" ;;
esac
# RocketMQ's instructions mount the volume here.
if [ "${RAFTMQ_DATA_DIR-}" = /var/lib/raftmq ] && [ -d /home/rocketmq/store ]; then
  export RAFTMQ_DATA_DIR=/home/rocketmq/store
fi
exec "$@"

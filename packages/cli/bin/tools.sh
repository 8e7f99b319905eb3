#!/usr/bin/env node
':' //; [ -f "$0" ] && exec node "$0" "$@"; exec node "$(command -v "$0")" "$@"
// RocketMQ's instructions run this file with sh, which reads no further than the line above.
require('./raftmq.js');

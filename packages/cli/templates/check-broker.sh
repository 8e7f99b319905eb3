#!/usr/bin/env bash
# For keepalived: succeeds if the broker of this host `runs`, or is `ready`.
exec 2>/dev/null 3<>/dev/tcp/127.0.0.1/5557 || exit 1
[[ $1 == ready ]] || exit 0
# A broker with a full disk still delivers, and one that is about to stop serves until its clients have left.
printf 'GET /readyz?exclude=disk-full&exclude=draining HTTP/1.0\r\n\r\n' >&3
read -r -t 1 _ status _ <&3
[[ $status == 200 ]]

#!/usr/bin/env bash
# For keepalived: succeeds if the broker of this host `runs`, or is `ready`.
exec 2>/dev/null 3<>/dev/tcp/127.0.0.1/5557 || exit 1
# A broker with a full disk still delivers, and one that is about to stop serves until its clients have left.
printf 'GET /readyz?exclude=disk-full&exclude=draining HTTP/1.0\r\n\r\n' >&3
# A broker that does not respond for 2 s is frozen. By then, the others replace it as the leader too.
read -r -t 2 -d '' response <&3
if [[ $1 == ready ]]; then
  [[ $response == HTTP/1.?' 200 '* ]]
else
  [[ $response == HTTP/* && $response != *'"isolated:'* ]]
fi

#!/usr/bin/env bash
# For keepalived: succeeds if the broker of this host `runs`, or is `ready`.
# The further arguments are the other hosts of the broker group.
exec 2>/dev/null
others=("${@:2}")
read -r started _ </proc/uptime

# Connects to the broker, or ends the check.
connect() {
  exec 3<>/dev/tcp/127.0.0.1/5557 && return
  # If all brokers are stopped, a host keeps the address. Clients are then refused at once, and use
  # other broker groups. Without a holder, each of their attempts would wait for a timeout.
  for host in "${others[@]}"; do
    for port in 8081 5557; do
      error=$(LC_ALL=C timeout 0.2 "$BASH" -c ': <>"/dev/tcp/$0/$1"' "$host" $port 2>&1)
      [[ $error == *'Connection refused'* ]] || exit 1
    done
  done
  ((${#others[@]} > 0))
  exit
}

# Sets `response`, on the open connection.
ask() {
  # A broker with a full disk still delivers, and one that is about to stop serves until its clients have left.
  printf 'GET /readyz?exclude=disk-full&exclude=draining HTTP/1.0\r\n\r\n' >&3
  # A broker that does not respond for 2 s is frozen. By then, the others replace it as the leader too.
  read -r -t 2 -d '' response <&3
}

connect
if [[ $1 == ready ]]; then
  ask
  [[ $response == HTTP/1.?' 200 '* ]]
  exit
fi

# keepalived starts a check only once a second, so this one asks every 0.2 s until 0.8 s after its start.
# A broker that is cut off must fail it before keepalived replaces the silent holder.
while true; do
  ask
  [[ $response == HTTP/* && $response != *'"isolated:'* ]] || exit 1
  read -r now _ </proc/uptime
  left_cs=$((80 + 10#${started/./} - 10#${now/./}))
  ((left_cs > 0)) || exit 0
  printf -v wait_s 0.%02d $((left_cs < 20 ? left_cs : 20))
  # The address must move within a second of the broker's exit: a gRPC client then connects again, and
  # waits another 1.6 s if it is refused. The exit closes this idle connection.
  connect
  read -r -t "$wait_s" <&3
  (($? > 128)) || connect
done

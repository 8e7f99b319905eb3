# Gives each broker group of compose.yaml two replicas and a witness. The third service of each broker group becomes its witness.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.witness.yaml up --wait
#
# See docs/operate/compose.md.

# A project of its own, because this cluster cannot start from the volumes of three replicas.
name: raftmq-witness

x-broker-a: &broker-a
  environment:
    RAFTMQ_PEERS: 0@broker-a-0:10912@broker-a-0:8081;1@broker-a-1:10912@broker-a-1:8082;2@broker-a-2:10922@witness

x-broker-b: &broker-b
  environment:
    RAFTMQ_PEERS: 0@broker-b-0:10912@broker-b-0:8084;1@broker-b-1:10912@broker-b-1:8085;2@broker-b-2:10922@witness

services:
  broker-a-0: *broker-a
  broker-a-1: *broker-a
  broker-a-2:
    command: witness --broker-group broker-a --node-id 2 --metrics-port 5557
    mem_limit: 256m
    ports: !reset []
  broker-b-0: *broker-b
  broker-b-1: *broker-b
  broker-b-2:
    command: witness --broker-group broker-b --node-id 2 --metrics-port 5557
    mem_limit: 256m
    ports: !reset []

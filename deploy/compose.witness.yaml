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

x-witness: &witness
  mem_limit: 256m
  environment:
    RAFTMQ_CLUSTER_SECRET_FILE: ''
    RAFTMQ_WITNESS_KEY_FILE: /run/raftmq/witness-key

# Derives the key of a witness from the cluster secret, then exits.
x-key: &key
  image: ${RAFTMQ_IMAGE:-raftmq}
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  network_mode: none
  depends_on:
    secret: { condition: service_completed_successfully }

# The volume of a witness's key takes the place of the one with the cluster secret and the admin password.
services:
  broker-a-0: *broker-a
  broker-a-1: *broker-a
  broker-a-2:
    <<: *witness
    command: witness --broker-group broker-a --node-id 2 --metrics-port 5557
    ports: !reset []
    volumes: ['broker-a-key:/run/raftmq:ro']
    depends_on:
      broker-a-key: { condition: service_completed_successfully }
  broker-a-key:
    <<: *key
    command: init witness --broker-group broker-a --node-id 2 --cluster-secret-file /run/raftmq/cluster-secret --out /var/lib/raftmq
    volumes: ['broker-a-key:/var/lib/raftmq', 'secret:/run/raftmq:ro']
  broker-b-0: *broker-b
  broker-b-1: *broker-b
  broker-b-2:
    <<: *witness
    command: witness --broker-group broker-b --node-id 2 --metrics-port 5557
    ports: !reset []
    volumes: ['broker-b-key:/run/raftmq:ro']
    depends_on:
      broker-b-key: { condition: service_completed_successfully }
  broker-b-key:
    <<: *key
    command: init witness --broker-group broker-b --node-id 2 --cluster-secret-file /run/raftmq/cluster-secret --out /var/lib/raftmq
    volumes: ['broker-b-key:/var/lib/raftmq', 'secret:/run/raftmq:ro']

volumes:
  broker-a-key:
  broker-b-key:

# A whole cluster on one machine: three NameServers, two broker groups of three replicas, Prometheus, and a dashboard at
# http://localhost:8080/projects/raftmq/dashboards/raftmq.
#
#   docker compose -f deploy/compose.yaml up --wait
#   docker compose -f deploy/compose.yaml exec broker-a-0 raftmq quickstart
#
# Clients connect to ports 8081 to 8086 of this machine, from the machine itself and from containers. Routes name brokers by
# RAFTMQ_ADVERTISED_HOST, which both must be able to reach. The default works on Linux. With Docker Desktop, use host.docker.internal; for
# clients on other machines, use the address of this machine. Remoting clients use the NameServers on ports 9876 to 9878.

name: raftmq

x-node: &node
  image: ${RAFTMQ_IMAGE:-raftmq}
  restart: unless-stopped
  init: false
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  # Longer than a clean shutdown, which transfers leadership.
  stop_grace_period: 30s
  depends_on: &after-secret
    secret: { condition: service_completed_successfully }

# The nodes authenticate each other with the cluster secret.
x-secret: &secret secret:/run/raftmq:ro
x-secret-file: &secret-file
  RAFTMQ_CLUSTER_SECRET_FILE: /run/raftmq/cluster-secret

x-namesrv: &namesrv
  <<: *node
  command: namesrv
  mem_limit: 256m
  environment: *secret-file
  volumes: [*secret]
  # Avoids Node.js, whose startup would take CPU and memory from the container.
  healthcheck: &healthcheck
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/5557 && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && grep -q '^HTTP/1.. 200' <&3
    interval: 5s
    timeout: 5s
    start_period: 60s

x-broker: &broker
  <<: *node
  mem_limit: 1g
  healthcheck: *healthcheck
  depends_on:
    <<: *after-secret
    namesrv-0: { condition: service_started }
    namesrv-1: { condition: service_started }
    namesrv-2: { condition: service_started }

x-environment: &environment # The tools in the container read these variables too.
  <<: *secret-file
  NAMESRV_ADDR: namesrv-0:9876;namesrv-1:9876;namesrv-2:9876
  RAFTMQ_ADVERTISED_HOST: ${RAFTMQ_ADVERTISED_HOST:-172.31.81.1}
  RAFTMQ_AUTO_CREATE_TOPIC: ${RAFTMQ_AUTO_CREATE_TOPIC:-true}

x-broker-a: &broker-a
  <<: *broker
  environment:
    <<: *environment
    RAFTMQ_PEERS: 0@broker-a-0:10912@broker-a-0:8081;1@broker-a-1:10912@broker-a-1:8081;2@broker-a-2:10912@broker-a-2:8081

x-broker-b: &broker-b
  <<: *broker
  environment:
    <<: *environment
    RAFTMQ_PEERS: 0@broker-b-0:10912@broker-b-0:8081;1@broker-b-1:10912@broker-b-1:8081;2@broker-b-2:10912@broker-b-2:8081

services:
  secret: # Creates the cluster secret if it does not exist, then exits.
    <<: *node
    restart: 'no'
    depends_on: []
    entrypoint:
      - bash
      - -ec
      - test -s cluster-secret || (umask 077; od -An -vN32 -tx1 /dev/urandom | tr -d ' \n' >cluster-secret)
    volumes: ['secret:/var/lib/raftmq']
  namesrv-0:
    <<: *namesrv
    ports: ['9876:9876']
  namesrv-1:
    <<: *namesrv
    ports: ['9877:9876']
  namesrv-2:
    <<: *namesrv
    ports: ['9878:9876']
  broker-a-0:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 0 --advertised-port 8081
    ports: ['8081:8081']
    volumes: ['broker-a-0:/var/lib/raftmq', *secret]
  broker-a-1:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 1 --advertised-port 8082
    ports: ['8082:8081']
    volumes: ['broker-a-1:/var/lib/raftmq', *secret]
  broker-a-2:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 2 --advertised-port 8083
    ports: ['8083:8081']
    volumes: ['broker-a-2:/var/lib/raftmq', *secret]
  broker-b-0:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 0 --advertised-port 8084
    ports: ['8084:8081']
    volumes: ['broker-b-0:/var/lib/raftmq', *secret]
  broker-b-1:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 1 --advertised-port 8085
    ports: ['8085:8081']
    volumes: ['broker-b-1:/var/lib/raftmq', *secret]
  broker-b-2:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 2 --advertised-port 8086
    ports: ['8086:8081']
    volumes: ['broker-b-2:/var/lib/raftmq', *secret]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ['9090:9090']
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  dashboard:
    image: persesdev/perses:v0.54.0
    command: --config=/etc/raftmq/perses.yaml
    restart: unless-stopped
    # The dashboard requires no password.
    ports: ['127.0.0.1:8080:8080']
    volumes: ['./dashboard:/etc/raftmq:ro']

networks:
  default:
    ipam:
      config: [{ subnet: 172.31.81.0/24, gateway: 172.31.81.1 }]

volumes:
  secret:
  broker-a-0:
  broker-a-1:
  broker-a-2:
  broker-b-0:
  broker-b-1:
  broker-b-2:
  prometheus:

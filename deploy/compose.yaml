# A whole cluster on one machine: three NameServers, two broker groups of three replicas, the web console at http://localhost:8080,
# Prometheus, and a dashboard at http://localhost:3000/projects/raftmq/dashboards/raftmq.
#
#   docker compose -f deploy/compose.yaml up --wait
#   docker compose -f deploy/compose.yaml exec broker-a-0 raftmq quickstart
#
# Clients need credentials. The first admin is `admin`, and this prints its password:
#
#   docker compose -f deploy/compose.yaml exec broker-a-0 cat /run/raftmq/admin-password
#
# Clients connect to ports 8081 to 8086 of this machine, and remoting clients to the NameServers on ports 9876 to 9878. The ports are published
# on RAFTMQ_BIND, which is loopback by default. For clients on other machines, also set RAFTMQ_ADVERTISED_HOST. Containers on the network
# raftmq_default use the names of the services, such as broker-a-0:8081 and namesrv-0:9876. See docs/operate/compose.md.

name: raftmq

x-node: &node
  image: ${RAFTMQ_IMAGE:-raftmq}
  restart: unless-stopped
  init: false
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  # Longer than a clean shutdown, which waits up to 35 s for remoting clients.
  stop_grace_period: 60s
  depends_on: &after-secret
    secret: { condition: service_completed_successfully }

# The nodes authenticate each other with the cluster secret.
x-secret: &secret secret:/run/raftmq:ro
x-secret-file: &secret-file
  RAFTMQ_CLUSTER_SECRET_FILE: /run/raftmq/cluster-secret

x-namesrv: &namesrv
  <<: *node
  # Routes from port 9876 name the containers. Those from the published port have the advertised addresses.
  command: namesrv --port 19876 --internal-port 9876
  mem_limit: 256m
  environment:
    <<: *secret-file
    RAFTMQ_ALLOW_ANONYMOUS: ${RAFTMQ_ALLOW_ANONYMOUS:-false}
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
  RAFTMQ_ADVERTISED_HOST: ${RAFTMQ_ADVERTISED_HOST:-127.0.0.1}
  RAFTMQ_ACCESS_CONTROL: ${RAFTMQ_ACCESS_CONTROL:-enforce}
  RAFTMQ_ALLOW_ANONYMOUS: ${RAFTMQ_ALLOW_ANONYMOUS:-false}
  RAFTMQ_ADMIN_USER: ${RAFTMQ_ADMIN_USER:-admin}
  RAFTMQ_ADMIN_PASSWORD_FILE: /run/raftmq/admin-password
  RAFTMQ_AUTO_CREATE_TOPIC: ${RAFTMQ_AUTO_CREATE_TOPIC:-true}

x-broker-a: &broker-a
  <<: *broker
  environment:
    <<: *environment
    RAFTMQ_PEERS: 0@broker-a-0:10912@broker-a-0:8081;1@broker-a-1:10912@broker-a-1:8082;2@broker-a-2:10912@broker-a-2:8083

x-broker-b: &broker-b
  <<: *broker
  environment:
    <<: *environment
    RAFTMQ_PEERS: 0@broker-b-0:10912@broker-b-0:8084;1@broker-b-1:10912@broker-b-1:8085;2@broker-b-2:10912@broker-b-2:8086

services:
  secret: # Creates the cluster secret and the admin password if they do not exist, then exits.
    <<: *node
    restart: 'no'
    depends_on: []
    entrypoint:
      - bash
      - -ec
      - |
        umask 077
        random() { od -An -vN"$$1" -tx1 /dev/urandom | tr -d ' \n'; }
        test -s cluster-secret || random 32 >cluster-secret
        test -s admin-password || echo "$${RAFTMQ_ADMIN_PASSWORD:-$$(random 16)}" >admin-password
        echo 'To print the admin password: docker compose exec broker-a-0 cat /run/raftmq/admin-password'
    environment:
      RAFTMQ_ADMIN_PASSWORD: ${RAFTMQ_ADMIN_PASSWORD:-}
    volumes: ['secret:/var/lib/raftmq']
  namesrv-0:
    <<: *namesrv
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:9876:19876']
  namesrv-1:
    <<: *namesrv
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:9877:19876']
  namesrv-2:
    <<: *namesrv
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:9878:19876']
  broker-a-0:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 0 --grpc-port 8081 --advertised-port 8081
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8081:8081']
    volumes: ['broker-a-0:/var/lib/raftmq', *secret]
  broker-a-1:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 1 --grpc-port 8082 --advertised-port 8082
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8082:8082']
    volumes: ['broker-a-1:/var/lib/raftmq', *secret]
  broker-a-2:
    <<: *broker-a
    command: broker --broker-group broker-a --node-id 2 --grpc-port 8083 --advertised-port 8083
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8083:8083']
    volumes: ['broker-a-2:/var/lib/raftmq', *secret]
  broker-b-0:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 0 --grpc-port 8084 --advertised-port 8084
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8084:8084']
    volumes: ['broker-b-0:/var/lib/raftmq', *secret]
  broker-b-1:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 1 --grpc-port 8085 --advertised-port 8085
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8085:8085']
    volumes: ['broker-b-1:/var/lib/raftmq', *secret]
  broker-b-2:
    <<: *broker-b
    command: broker --broker-group broker-b --node-id 2 --grpc-port 8086 --advertised-port 8086
    ports: ['${RAFTMQ_BIND:-127.0.0.1}:8086:8086']
    volumes: ['broker-b-2:/var/lib/raftmq', *secret]

  console:
    <<: *node
    command: console --host 0.0.0.0 --allowed-host console
    mem_limit: 512m
    environment:
      NAMESRV_ADDR: namesrv-0:9876;namesrv-1:9876;namesrv-2:9876
      RAFTMQ_CONSOLE_ALLOW_ANONYMOUS: ${RAFTMQ_ALLOW_ANONYMOUS:-false}
    depends_on: []
    healthcheck:
      <<: *healthcheck
      test:
        - CMD
        - bash
        - -c
        - exec 3<>/dev/tcp/127.0.0.1/8080 && printf 'GET /healthz HTTP/1.0\r\n\r\n' >&3 && grep -q '^HTTP/1.. 200' <&3
    # Not on RAFTMQ_BIND: a login sends the password over plain HTTP.
    ports: ['127.0.0.1:8080:8080']

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    # Prometheus requires no password.
    ports: ['127.0.0.1:9090:9090']
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  dashboard:
    image: persesdev/perses:v0.54.0
    command: --config=/etc/raftmq/perses.yaml
    restart: unless-stopped
    # The dashboard requires no password.
    ports: ['127.0.0.1:3000:8080']
    volumes: ['./dashboard:/etc/raftmq:ro']

volumes:
  secret:
  broker-a-0:
  broker-a-1:
  broker-a-2:
  broker-b-0:
  broker-b-1:
  broker-b-2:
  prometheus:

# The `raftmq` command: broker, NameServer, console and tools. To build the image from a checkout:
#
#   npm run pack
#   docker build -f deploy/Dockerfile -t raftmq .build/packages

FROM node:24-bookworm-slim AS install
WORKDIR /install
COPY raftmq-cli-*.tgz raftmq.tgz
RUN npm install --ignore-scripts --no-audit --no-fund --loglevel=error ./raftmq.tgz \
  # The RocksDB binding and its dependencies ship binaries for every platform, and for the Bare runtime.
  && find node_modules -path '*/prebuilds/*' \( -type f -o -empty \) ! -path "*/linux-$(node -p process.arch)/*.node" -delete \
  # Only older systems need this copy.
  && rm -r node_modules/@raftmq/cli/bundle/adapted-rocksdb \
  # A broker must not read the sample configuration instead of a mounted one.
  && rm -r node_modules/@raftmq/cli/conf

FROM node:24-bookworm-slim
COPY --from=install /install/node_modules /opt/raftmq/node_modules
# RocksDB needs libatomic, which slim images lack.
RUN apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* \
  && for name in raftmq mqnamesrv mqbroker mqproxy mqshutdown mqadmin; do ln -s /opt/raftmq/node_modules/.bin/$name /usr/local/bin/; done \
  && ln -s /opt/raftmq/node_modules/@raftmq/cli/bin/tools.sh /usr/local/bin/ \
  && mkdir /var/lib/raftmq && chown node:node /var/lib/raftmq
# Without these settings, glibc keeps much of the memory that a broker has freed.
ENV MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=131072 MALLOC_TRIM_THRESHOLD_=4194304 \
  RAFTMQ_DATA_DIR=/var/lib/raftmq
USER node
WORKDIR /var/lib/raftmq
VOLUME /var/lib/raftmq
# Clients, NameServer, replicas, metrics, console.
EXPOSE 8081 9876 10909 10911 10912 5557 8080
# Runs `raftmq` with the arguments, or one of RocketMQ's start scripts: see docs/operate/rocketmq-scripts.md.
ENTRYPOINT ["sh", "/opt/raftmq/node_modules/@raftmq/cli/bin/container-entrypoint.sh"]
# No server starts by default: one that other machines can reach needs a cluster secret, and access control or
# --allow-anonymous. See docs/operate/compose.md.
CMD ["--help"]

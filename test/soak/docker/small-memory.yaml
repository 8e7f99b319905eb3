# On top of deploy/compose.yaml, for ../overload.ts. The log is kept short, as it would fill any disk.
services:
  broker-a-0: &small
    mem_limit: ${MEMORY_MIB}m
    memswap_limit: ${MEMORY_MIB}m
    # The clients, on the same machine, need the cores to send twice what these can take.
    cpus: 0.3
    restart: 'no'
    environment: { RAFTMQ_RETENTION_BYTES: 1GiB, RAFTMQ_SEGMENT_SIZE_BYTES: 128MiB }
  broker-a-1: *small
  broker-a-2: *small

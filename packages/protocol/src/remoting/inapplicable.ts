/* The requests of `mqadmin` for parts of RocketMQ that RaftMQ does not have. */

const NO_CONTROLLER = 'RaftMQ has no controller: each broker group elects its leader with Raft';
const NO_CONTROLLER_SETTINGS = `${NO_CONTROLLER}. Elections follow the brokers' settings: see "raftmq broker --help"`;
const NO_CONTAINER = 'RaftMQ has no broker container: each broker is its own process';
const NO_COLD_DATA =
  'RaftMQ has no flow control for cold data. Limit consumers with "raftmq quota set", or send those that are far behind to a follower with the setting slaveReadEnable';
const NO_ACL_FILE = 'RaftMQ keeps users in its replicated log, not in plain_acl.yml';

/** Why a request does not apply and what to use instead, by RocketMQ's request code. */
const REASONS = new Map<number, string>([
  // UPDATE_AND_CREATE_ACL_CONFIG, DELETE_ACL_CONFIG, GET_BROKER_CLUSTER_ACL_INFO,
  // UPDATE_GLOBAL_WHITE_ADDRS_CONFIG and GET_BROKER_CLUSTER_ACL_CONFIG of release 4.9
  [
    50,
    `${NO_ACL_FILE}. Use "raftmq user create" and "raftmq acl grant", or "raftmq acl import" for a file`,
  ],
  [51, `${NO_ACL_FILE}. Use "raftmq user delete"`],
  [52, `${NO_ACL_FILE}, so there is no file version. Use "raftmq acl list"`],
  [
    53,
    'RaftMQ admits no client by its address alone. Give it a user with "raftmq user create" and "raftmq acl grant"',
  ],
  [54, `${NO_ACL_FILE}. Use "raftmq user list" and "raftmq acl list"`],
  // CHECK_ROCKSDB_CQ_WRITE_PROGRESS
  [
    354,
    'RaftMQ has no ConsumeQueue in RocksDB to compare with its files. To compare the replicas, use "raftmq raft status"',
  ],
  // EXPORT_ROCKSDB_CONFIG_TO_JSON
  [
    355,
    'RaftMQ keeps topics and groups in its replicated log, not in RocksDB. Use "mqadmin exportMetadata"',
  ],
  // ADD_BROKER
  [902, `${NO_CONTAINER}. Start one with "mqbroker", and see "raftmq raft add --help"`],
  // REMOVE_BROKER
  [
    903,
    `${NO_CONTAINER}. Use "raftmq raft remove" for a replica, or "raftmq cluster decommission" for a broker group`,
  ],
  // RESET_MASTER_FLUSH_OFFSET
  [
    908,
    'RaftMQ has no master flush offset: a replica that returns gets what it lacks from the leader. Follow it with "raftmq raft status"',
  ],
  // CONTROLLER_GET_METADATA_INFO, which the tool sends before its other controller requests.
  [
    1005,
    `${NO_CONTROLLER}. Use "raftmq raft status" for getSyncStateSet and getControllerMetaData, "raftmq raft transfer" or "raftmq raft promote" for electMaster, and "raftmq raft remove" for cleanBrokerMetadata`,
  ],
  // GET_BROKER_EPOCH_CACHE
  [1007, `${NO_CONTROLLER}, whose terms replace epochs. Use "raftmq raft status"`],
  // UPDATE_CONTROLLER_CONFIG, GET_CONTROLLER_CONFIG
  [1009, NO_CONTROLLER_SETTINGS],
  [1010, NO_CONTROLLER_SETTINGS],
  // UPDATE_COLD_DATA_FLOW_CTR_CONFIG, REMOVE_COLD_DATA_FLOW_CTR_CONFIG, GET_COLD_DATA_FLOW_CTR_INFO
  [2001, NO_COLD_DATA],
  [2002, NO_COLD_DATA],
  [2003, NO_COLD_DATA],
  // SET_COMMITLOG_READ_MODE
  [
    2004,
    'RaftMQ does not map its CommitLog into memory, so it has no read-ahead mode. To keep old reads away from the leader, use the setting slaveReadEnable',
  ],
  // SWITCH_TIMER_ENGINE
  [
    5001,
    'RaftMQ has one engine for delayed messages, which needs no configuration. Inspect them with "raftmq delayed list"',
  ],
  // POP_ROLLBACK
  [
    200_056,
    'RaftMQ keeps POP leases in its replicated log, so there are no records to export from RocksDB. Inspect them with "raftmq consumer in-flight"',
  ],
]);

/** Why the request does not apply to RaftMQ and what to use instead; null for other requests. */
export function inapplicableReason(code: number): string | null {
  return REASONS.get(code) ?? null;
}

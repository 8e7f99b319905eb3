/*
 * The test harness: the one way in which tests, soak tests and benchmarks start servers. Nothing
 * that is exported here depends on Jest. docs/internals/testing.md is the guide.
 */
export { followAdvice } from './advice.js';
export { autoClose, onCleanup, temporaryDirectory } from './cleanup.js';
export {
  addressesOf,
  CLUSTER_SECRET,
  createCluster,
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterOptions,
} from './cluster.js';
export {
  isAlive,
  RAFTMQ,
  raftmq,
  raftmqInProcess,
  runNode,
  type CommandResult,
} from './commands.js';
export { type ClusterNode, type Settings } from './node.js';
export { acceptsConnections, reservePorts } from './ports.js';
export { filesOf } from './files.js';
export { CUT_LINK_VARIABLES, cutLink } from './cut-link.js';
export { delaySyncs, SLOW_DISK_VARIABLES } from './slow-disk.js';

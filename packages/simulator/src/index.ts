export {
  DevCluster,
  RAFTMQ,
  raftmq,
  runNode,
  type ClusterNode,
  type RaftStatus,
} from './fixtures/dev-cluster.js';
export { type Mutation } from './sim/cluster/mutations.js';
export { BrokerChecker, type SeenDelivery } from './model/broker-checker.js';
export { type LoggedMessage } from './model/logged-message.js';
export { failureReport } from './sim/run/report.js';
export { runSeed, type RunOptions, type RunResult, type WorkloadName } from './sim/run/run-seed.js';

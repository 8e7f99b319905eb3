/*
 * The parts of the CLI that tests, benchmarks and the chaos test import. The `raftmq` command
 * itself starts in `main.ts`.
 */
export { loopbackPortIsFree, PortAllocator, type BrokerPorts } from './dev/ports.js';
export { main } from './main.js';
export { V8_THREADS } from './dev/node-process.js';
export { RemotingBroker } from './migrate/remoting-broker.js';
export { Migration } from './migrate/migration.js';
export { TopicCopy } from './copy/topic-copy.js';
export { Mirror } from './mirror/mirror.js';
export { isCaughtUp, type MirrorStatus } from './mirror/status.js';
export { verifyMirror } from './verify/verify-mirror.js';

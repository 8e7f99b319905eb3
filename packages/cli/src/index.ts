/*
 * The parts of the CLI that tests, benchmarks and the chaos test import. The `raftmq` command
 * itself starts in `main.ts`.
 */
export { consumersOf, pullersOf, runReads, runSends } from './bench/loads.js';
export { LoadRecorder, type LoadResult } from './bench/recorder.js';
export { MESSAGE_FIELDS, type MessageField } from './bench/send-template.js';
export { BenchSender } from './bench/sender.js';
export { openTarget, topicNames, type BenchTarget } from './bench/target.js';
export { loopbackPortIsFree, PortAllocator, type BrokerPorts } from './dev/ports.js';
export { main } from './main.js';
export { NodeProcess } from './dev/node-process.js';
export { type ProcessPlan } from './dev/plan.js';
export * as liveMigration from './migrate/live/index.js';
export { Migration } from './migrate/migration.js';
export { TopicCopy } from './copy/topic-copy.js';
export { Mirror } from './mirror/mirror.js';
export { isCaughtUp, type MirrorStatus } from './mirror/status.js';
export { verifyMirror } from './verify/verify-mirror.js';

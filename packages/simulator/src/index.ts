/*
 * The deterministic simulator (`raftmq sim`) and the reference models. As in FoundationDB's
 * simulation testing, the production Raft and broker code runs on virtual time, disks and networks,
 * under injected faults.
 *
 * The same seed always gives the same run. This package is private: only tests and the `raftmq sim`
 * bundle import it.
 */
export { mutations } from './sim/cluster/mutations.js';
export { ARCHIVE_EVENTS, ARCHIVE_STEPS } from './sim/archive/steps.js';
export { BrokerChecker, type SeenDelivery } from './model/broker-checker.js';
export { type LoggedMessage } from './model/logged-message.js';
export { failureReport } from './sim/run/report.js';
export { runSeed, type RunOptions, type RunResult, type WorkloadName } from './sim/run/run-seed.js';
export { SimClock } from './sim/clock.js';
export { type SimProcess } from './sim/event-heap.js';
export { type Violation, World } from './sim/world.js';

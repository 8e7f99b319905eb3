/*
 * Test doubles for the broker's layers: a single node that commits immediately, in-memory stores
 * and a manual clock. They are deterministic and do no I/O. Only tests and the simulator import
 * them.
 */

export {
  ManualClock,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from './single-node.js';

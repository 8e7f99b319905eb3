import { expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { raftCoreConfig } from './config.js';
import { RaftCore } from './raft-core.js';
import { MemoryLog } from './testing/memory-log.js';

// Its sender may lead the new term too, and would count the response as one to a new request.
test('the response to a request of an earlier term confirms no read and no lease (R10)', () => {
  const options = { id: 1, voters: [1, 2, 3], config: raftCoreConfig(), random: createPrng(1) };
  const hardState = { term: 5, votedFor: 2 };
  const follower = new RaftCore({ ...options, log: new MemoryLog([]), hardState });
  const message = {
    ...({ kind: 'append-request', from: 2, to: 1, term: 4, needsInstall: false } as const),
    prevIndex: 0,
    prevTerm: 0,
    commitIndex: 0,
    entries: [],
    wallMs: 0,
    readRound: 90,
    sentAtMs: 7_000,
    sentBytes: 4_096,
  };
  expect(follower.step({ kind: 'message', message }, 0, 0).sendNow).toMatchObject([
    { term: 5, success: false, readRound: 0, sentAtMs: 0, sentBytes: 0 },
  ]);
});

import { expect, test } from '@jest/globals';
import { ARCHIVE_EVENTS, ARCHIVE_STEPS } from '@raftmq/simulator';
import { TEST_SEED } from '../seed.js';
import { uncoveredInArchive } from '../sim/runs.js';

const SEEDS = 400;
const TIMEOUT_MS = 3_600_000;

test(
  `the archive survives a crash after every step, in seeds from ${TEST_SEED}`,
  async () => {
    const crashes = ARCHIVE_STEPS.flatMap((step) => [
      `kill after ${step}`,
      `power loss after ${step}`,
    ]);
    expect(await uncoveredInArchive([...crashes, ...ARCHIVE_EVENTS], SEEDS, TEST_SEED)).toEqual([]);
  },
  TIMEOUT_MS,
);

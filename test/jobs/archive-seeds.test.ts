import { expect, test } from '@jest/globals';
import { ARCHIVE_EVENTS, ARCHIVE_STEPS } from '@raftmq/simulator';
import { baseSeed, uncoveredInArchive } from '../sim/runs.js';

const FRESH_SEEDS = 400;
const TIMEOUT_MS = 3_600_000;

test(
  `the archive survives a crash after every step (repeat with RAFTMQ_SIM_SEED=${baseSeed})`,
  async () => {
    const crashes = ARCHIVE_STEPS.flatMap((step) => [
      `kill after ${step}`,
      `power loss after ${step}`,
    ]);
    expect(await uncoveredInArchive([...crashes, ...ARCHIVE_EVENTS], FRESH_SEEDS)).toEqual([]);
  },
  TIMEOUT_MS,
);

import { expect, test } from '@jest/globals';
import { RAFTMQ, runNode } from '../harness/index.js';

const TIMEOUT_MS = 3_600_000;

test(
  'the simulator detects every injected bug',
  async () => {
    const { stdout, stderr } = await runNode([RAFTMQ, 'sim', '--mutation', 'all'], TIMEOUT_MS);
    expect(stdout + stderr).toMatch(/^([1-9]\d*) of \1 found/m);
  },
  TIMEOUT_MS,
);

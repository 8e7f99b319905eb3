import { expect, test } from '@jest/globals';
import { mutations } from '@raftmq/simulator';
import { RAFTMQ, runNode } from '../harness/index.js';

const TIMEOUT_MS = 3_600_000;
const workloads = Object.values(mutations).map(({ workload }) => workload);

test.concurrent.each([...new Set(workloads)])(
  'the simulator detects every injected bug of the %s workload',
  async (workload) => {
    const args = [RAFTMQ, 'sim', '--mutation', 'all', '--workload', workload];
    const { stdout, stderr } = await runNode(args, TIMEOUT_MS);
    const count = workloads.filter((one) => one === workload).length;
    expect(stdout + stderr).toContain(`\n${count} of ${count} found`);
  },
  TIMEOUT_MS,
);

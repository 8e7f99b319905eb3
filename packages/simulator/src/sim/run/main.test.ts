import { expect, jest, test } from '@jest/globals';
import { main } from './main.js';

test.each([
  ['--sed', 'did you mean --seed?'],
  [
    '--workload=disk',
    'must be raft, broker, groups, replicas, pairs, disks, subscriptions, deployments, archive, clocks, modes, lanes, witness, recovery, failover or all',
  ],
])('%s is wrong usage', async (flag, text) => {
  const stderr = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    expect(await main([flag])).toBe(2);
    expect(String(stderr.mock.calls[0]![0])).toContain(text);
  } finally {
    stderr.mockRestore();
  }
});

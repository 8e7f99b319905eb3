import { expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { type RaftGroupStatus } from '@raftmq/client';
import { describeLeaderless, explainLostQuorum } from './lost-quorum.js';
import { MemoryOutput } from './testing.js';

const group = (
  ...roles: readonly RaftGroupStatus['replicas'][number]['role'][]
): RaftGroupStatus => ({
  group: 'broker-a',
  term: 3,
  leader: -1,
  replicas: roles.map((role, id) => ({
    id,
    role,
    up: role !== 'unknown',
    lastIndex: 1,
    commitIndex: 1,
    appliedIndex: 1,
    digest: '',
  })),
});
const broken = group('unknown', 'follower', 'unknown');
const text =
  'broker group broker-a has no leader, and 1 of its 3 replicas respond; if this persists, run "raftmq doctor"';

test('the diagnosis names a broker group that has no leader', () => {
  expect(describeLeaderless([group('leader', 'follower', 'unknown')])).toBeNull();
  expect(describeLeaderless([group('leader'), broken])).toBe(text);
});

test('a command that waits for a majority says so while it waits, and when it gives up', async () => {
  const output = new MemoryOutput();
  let fail: (error: Error) => void = () => undefined;
  const work = new Promise<void>((_, reject) => (fail = reject));
  output.note = (line) => {
    output.noteLines.push(line);
    fail(new MqError('REQUEST_TIMEOUT', 'no response in time'));
  };
  const status = (): Promise<readonly RaftGroupStatus[]> => Promise.resolve([broken]);
  await expect(explainLostQuorum(work, { output, status, timeoutMs: 1 })).rejects.toMatchObject({
    code: 'REQUEST_TIMEOUT',
    message: `no response in time\n${text}`,
  });
  expect(output.noteLines).toEqual([`waiting: ${text}`]);
});

test('a refusal, and a failure that the cluster state does not explain, are unchanged', async () => {
  const output = new MemoryOutput();
  let calls = 0;
  const status = (): Promise<never> => {
    calls++;
    return Promise.reject(new Error('no response'));
  };
  const refusal = new MqError('ILLEGAL_TOPIC');
  await expect(explainLostQuorum(Promise.reject(refusal), { output, status })).rejects.toBe(
    refusal,
  );
  expect(calls).toBe(0);
  const failure = new MqError('HA_NOT_AVAILABLE');
  await expect(explainLostQuorum(Promise.reject(failure), { output, status })).rejects.toBe(
    failure,
  );
  expect([calls, output.noteLines]).toEqual([1, []]);
});

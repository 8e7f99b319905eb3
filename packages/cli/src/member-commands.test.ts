import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { type MemberStack, type VerifiedMessage } from '@raftmq/client';
import { main } from './main.js';
import { MemoryOutput } from './testing.js';

const fake = {
  calls: [] as unknown[][],
  verified: null as VerifiedMessage | null,
  stack: { clientId: 'c1', stack: 'main\r\n\tat a\u001b[2J', clientIds: ['c1'] } as MemberStack,
};

jest.mock('./connection.js', () => {
  const clients = {
    verifyMessage: (...values: unknown[]) => {
      fake.calls.push(values);
      return Promise.resolve(fake.verified);
    },
    getStack: (...values: unknown[]) => {
      fake.calls.push(values);
      return Promise.resolve(fake.stack);
    },
  };
  return {
    ...jest.requireActual<object>('./connection.js'),
    withAdmin: (_: unknown, work: (client: unknown) => Promise<unknown>) => work({ clients }),
  };
});

async function run(line: string): Promise<{ code: number; data: string; notes: string }> {
  const output = new MemoryOutput();
  const signal = new AbortController().signal;
  const code = await main(line.split(' '), { variables: {}, output, signal });
  return { code, data: output.dataLines.join('\n'), notes: output.noteLines.join('\n') };
}

beforeEach(() => {
  fake.calls = [];
  fake.verified = { clientId: 'c1', consumed: true, reason: '', clientIds: ['c1', 'c2'] };
});

describe('message verify', () => {
  test('prints the member that consumed the message, and the other members', async () => {
    const { code, data, notes } = await run('message verify M1 --group g --timeout 2s --topic t');
    expect([code, data]).toEqual([0, 'client c1 consumed the message']);
    expect(notes).toContain('use --client for another one: c2');
    expect(fake.calls).toEqual([
      [{ messageId: 'M1', topic: 't', consumerGroup: 'g', clientId: '', timeoutMs: 2_000 }],
    ]);
  });

  test('exits with code 1 and prints the error when the listener fails', async () => {
    fake.verified = { ...fake.verified!, consumed: false, reason: 'no\nstock' };
    expect(await run('message verify M1 --group g --client c1')).toMatchObject({
      code: 1,
      data: 'client c1 failed: no\\nstock',
    });
    const { code, data } = await run('message verify M1 --group g --json');
    expect([code, JSON.parse(data)]).toEqual([
      1,
      { messageId: 'M1', group: 'g', clientId: 'c1', consumed: false, reason: 'no\nstock' },
    ]);
  });

  test('needs a group', async () => {
    expect((await run('message verify M1')).code).toBe(2);
    expect(fake.calls).toEqual([]);
  });
});

test('consumer stack prints the lines of the stack, safe for a terminal', async () => {
  expect(await run('consumer stack --group g')).toEqual({
    code: 0,
    data: 'main\n    at a\\u001b[2J',
    notes: '',
  });
  const { data } = await run('consumer stack --group g --json');
  expect(JSON.parse(data)).toEqual({ group: 'g', clientId: 'c1', stack: fake.stack.stack });
});

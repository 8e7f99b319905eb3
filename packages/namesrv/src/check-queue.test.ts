import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { CheckQueue } from './check-queue.js';

test('a busy connection or host leaves slots for others, and its backlog is limited', async () => {
  const refused: string[] = [];
  const queue = new CheckQueue((_, address) => void refused.push(address));
  let open = (_: string): void => undefined;
  const slow = new Promise<string>((resolve) => (open = resolve));
  const run = (address: string, result = Promise.resolve('done')) =>
    queue.run(
      address,
      0,
      () => result,
      async () => undefined,
    );

  const backlog = Array.from({ length: 256 }, () => run('10.0.0.1:1', slow));
  expect(await run('10.0.0.1:1')).toBeNull();
  expect(refused).toEqual(['10.0.0.1']);
  expect(await Promise.race([run('10.0.0.1:2'), nextTurn()])).toBe('done');
  for (let port = 2; port < 100; port++) backlog.push(run(`10.0.0.1:${port}`, slow));
  expect(await Promise.race([run('10.0.0.2:1'), nextTurn()])).toBe('done');
  open('done');
  expect(new Set(await Promise.all(backlog))).toEqual(new Set(['done']));
  expect(await run('10.0.0.1:1')).toBe('done');
});

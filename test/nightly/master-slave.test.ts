/* The rarer failures of a master-slave pair, with real processes. */

import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import {
  ASYNC,
  bodiesIn,
  expectRoute,
  machines,
  pull,
  run,
  send,
  SLAVE,
  startPair,
  SYNC,
  until,
} from '../integration/pairs.js';

const { SUCCESS } = responseCode;

test('a paused master steps down after a promotion, and the pair grows to three', async () => {
  const [a, b] = await startPair(ASYNC);
  expect(await send(a, 'one')).toBe(SUCCESS);
  await machines.agree(a, b);
  a.signal('SIGSTOP');
  let output = '';
  await until('promoted', async () => (output = await run('raft promote broker-a'))[0] === '0');
  expect(output).toContain('can include messages that got SEND_OK');
  expect(await send(b, 'two')).toBe(SUCCESS);
  a.signal('SIGCONT');
  expect(await machines.agree(b, a)).toBe(b);

  const c = await machines.newcomer(2);
  expect(await run(`raft add broker-a ${c.line}`)).toContain('are 0, 1, 2');
  await machines.agree(b, a, c);
  expect(await run('raft status')).not.toMatch(/master|slave/);
  await b.end('SIGKILL');
  await until('an election', async () => (await send(a, 'three')) === SUCCESS);
  await b.start(...SLAVE);
  expect(bodiesIn(await pull(await machines.agree(a, b, c))).slice(0, 3)).toEqual([
    'one',
    'two',
    'three',
  ]);
});

test('a master that lost its disk does not replace the data of its slave', async () => {
  const [a, b] = await startPair(ASYNC);
  expect(await send(a, 'one')).toBe(SUCCESS);
  await machines.agree(a, b);
  await a.end('SIGKILL');
  await expectRoute({ 1: b });
  // Which configuration the new machine has does not matter.
  const empty = await (await machines.broker(0)).start(ASYNC);
  await until('it waits', () => empty.output.includes('raftmq raft promote broker-a'));
  expect(await run('raft promote broker-a')).toMatch(/^0 /);
  expect(await machines.agree(b, empty)).toBe(b);
  await empty.end('SIGKILL');
  const next = await (await machines.broker(0)).start(...SLAVE);
  expect(await machines.agree(b, next)).toBe(b);
  expect(bodiesIn(await pull(next))).toEqual(['one']);
});

test('after a power loss with ASYNC_FLUSH, a master waits for its slave', async () => {
  // Without a boot id, every kill counts as a power loss.
  const flags = ['--flush-disk-type=ASYNC_FLUSH', '--boot-id-file=/nonexistent'];
  const [a, b] = await startPair(SYNC, ...flags);
  await Promise.all([a.end('SIGKILL'), b.end('SIGTERM')]);
  await a.start(SYNC, ...flags);
  await until('it waits', () => a.output.includes('may have lost the end of its log'));
  await b.start(...SLAVE, ...flags);
  expect(await machines.agree(a, b)).toBe(a);
});

/* The rarer failures of a master-slave pair, with real processes. */

import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import {
  ASYNC,
  bodiesIn,
  expectRoute,
  pull,
  run,
  send,
  SLAVE,
  TOPIC,
} from '../integration/replication/pairs.js';
import { startCluster } from '../harness/index.js';

const { SUCCESS } = responseCode;

test('a paused master steps down after a promotion, and the pair grows to three', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', processes: true });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  expect(await send(a, 'one')).toBe(SUCCESS);
  await cluster.converged([a, b]);
  a.signal('SIGSTOP');
  let output = '';
  await cluster.eventually(
    'promoted',
    async () => (output = await run(cluster, 'raft promote broker-a --yes'))[0] === '0',
  );
  expect(output).toContain('can include messages that got SEND_OK');
  expect(await send(b, 'two')).toBe(SUCCESS);
  a.signal('SIGCONT');
  expect(await cluster.converged([b, a])).toBe(b);

  const c = await (await cluster.createBroker(2)).start({ join: true });
  expect(await run(cluster, `raft add broker-a ${c.peer}`)).toContain('are 0, 1, 2');
  await cluster.converged([b, a, c]);
  expect(await run(cluster, 'raft status')).not.toMatch(/master|slave/);
  await b.kill();
  await cluster.eventually('an election', async () => (await send(a, 'three')) === SUCCESS);
  await b.start(SLAVE);
  expect(bodiesIn(await pull(await cluster.converged([a, b, c]))).slice(0, 3)).toEqual([
    'one',
    'two',
    'three',
  ]);
});

test('a master that lost its disk does not replace the data of its slave', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', processes: true });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  expect(await send(a, 'one')).toBe(SUCCESS);
  await cluster.converged([a, b]);
  await a.kill();
  await expectRoute(cluster, { 1: b });
  // Which configuration the new machine has does not matter.
  const empty = await (await cluster.createBroker(0)).start(ASYNC);
  await cluster.eventually('it waits', () => empty.output.includes('raftmq raft promote broker-a'));
  expect(await run(cluster, 'raft promote broker-a --yes')).toMatch(/^0 /);
  expect(await cluster.converged([b, empty])).toBe(b);
  await empty.kill();
  const next = await (await cluster.createBroker(0)).start(SLAVE);
  expect(await cluster.converged([b, next])).toBe(b);
  expect(bodiesIn(await pull(next))).toEqual(['one']);
});

test('after a power loss with ASYNC_FLUSH, a master waits for its slave', async () => {
  // Without a boot id, every kill counts as a power loss.
  const settings = { flushDiskType: 'ASYNC_FLUSH', bootIdFile: '/nonexistent' };
  const cluster = await startCluster({ pair: 'SYNC_MASTER', processes: true, settings });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  await Promise.all([a.kill(), b.stop()]);
  await a.start();
  await cluster.eventually('it waits', () => a.output.includes('may have lost the end of its log'));
  await b.start();
  expect(await cluster.converged([a, b])).toBe(a);
});

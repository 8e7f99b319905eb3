import { beforeEach, expect, jest, test } from '@jest/globals';
import { METADATA } from '@raftmq/broker-store/schema';
import { fifoBrokerGroup, liteAction } from '@raftmq/protocol';
import { bodies, Leader, settings } from '../../testing/lite-fixture.js';
import { joinCluster } from '../../testing/service-fixture.js';
import { PLACEMENT_RECORD_KINDS } from '../placement/placement.js';

const GROUPS = ['broker-a', 'broker-b'];
const TOPIC = { name: 'L', type: 'LITE', queues: 1, permission: 6 } as const;
/** Lite topics that belong to broker-b once it has joined. */
const [X, Y, Z] = Array.from({ length: 20 }, (_, i) => `t${i}`).filter(
  (name) => fifoBrokerGroup(name, GROUPS) === 'broker-b',
) as [string, string, string];

let a: Leader;
let b: Leader;

async function start(name: string): Promise<Leader> {
  const leader = new Leader();
  await leader.start();
  await leader.service.cluster.open(name, true);
  await leader.service.cluster.put(`broker/${name}`, METADATA.encode('broker', []));
  return leader;
}

/** Lets the two broker groups exchange their metadata. */
async function exchange(): Promise<void> {
  for (const from of [a, b, a, b, a, b]) {
    await from.clock.advance(500);
    const { table } = from.service.cluster;
    const records = PLACEMENT_RECORD_KINDS.flatMap((kind) => [...table.records(kind)]);
    await (from === a ? b : a).service.cluster.merge(records, 0);
  }
}

async function consume(at: Leader, names: string[], group = 'g'): Promise<string[]> {
  await at.subscribe('one', names, liteAction.COMPLETE_ADD, null, group);
  const messages = await at.receive('one', { group });
  if (messages.length > 0) await at.ack(messages, group);
  await exchange();
  return bodies(messages);
}

beforeEach(async () => {
  a = await start('broker-a');
  b = await start('broker-b');
  await a.service.metadata.putTopic(TOPIC);
  await a.send(X, 'x0');
  await a.send(Y, 'y0');
  await exchange();
});

test('a moved lite topic waits only for its own backlog, in each consumer group', async () => {
  await a.service.metadata.putTopic(TOPIC);
  await exchange();
  await b.send(X, 'x1');
  await b.send(Y, 'y1');
  await b.send(Z, 'z0');
  expect(await consume(b, [X, Y, Z])).toEqual(['z0']);
  await expect(a.send(X, 'late')).rejects.toThrow(`lite topic ${X} belongs to broker group`);
  await a.failOver();
  await b.failOver();
  expect(await consume(a, [X])).toEqual(['x0']);
  expect(await consume(b, [X, Y])).toEqual(['x1']);
  expect(await consume(b, [X], 'other')).toEqual([]);

  await a.service.retention.purge('L', Infinity, false);
  a.service.fences.sweep();
  await exchange();
  expect(await consume(b, [X, Y])).toEqual(['y1']);
});

test('the progress of many lite topics is split over several records', async () => {
  const limit = jest.replaceProperty(settings, 'maxLiteTopics', 3_000);
  const names = Array.from({ length: 2_400 }, (_, i) => `many${i}`);
  await Promise.all(names.map((name) => a.send(name, name)));
  await joinCluster(b);
  await exchange();
  await exchange();
  expect(b.service.cluster.table.value('finished/L/broker-a/*1')).not.toBeNull();
  const moved = names.filter((name) => fifoBrokerGroup(name, GROUPS) === 'broker-b').slice(0, 16);
  for (const name of moved) await b.send(name, name);
  await consume(a, moved.slice(8));
  expect(await consume(b, moved)).toEqual(moved.slice(8));
  limit.restore();
});

test.each([false, true])('a lite topic that returns stays in order (FIFO: %s)', async (fifo) => {
  await a.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 5 });
  await joinCluster(b);
  await exchange();
  await b.send(X, 'x1');
  await b.service.moves.decommission([], []);
  await exchange();
  await a.send(X, 'x2');
  const received = [];
  for (const at of [b, a, a, b, a]) received.push(await consume(at, [X]));
  expect(received).toEqual([[], ['x0'], [], ['x1'], ['x2']]);
});

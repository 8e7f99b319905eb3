import { expect, test } from '@jest/globals';
import { atOnce, createPrng, type Prng } from '@raftmq/base';
import { MemoryStateStore } from '../../testing/single-node.js';
import { GroupRow, Tables, TopicRow } from './tables.js';

const ORDER = { clientId: 'client', autoRenew: false, attemptId: null, invisibleMs: 60_000 };

/** Makes or deletes a group, or hands it a message, which it may acknowledge. */
function change(tables: Tables, random: Prng): void {
  const name = `g-${random.integer(0, 20)}`;
  const group = tables.groups.get(name);
  const id = tables.shared.take();
  if (group === undefined)
    return tables.putGroup(new GroupRow({ name, fifo: false, maxAttempts: 3 }, id));
  if (random.withProbability(0.03)) return tables.deleteGroup(group);
  const row = tables.openDelivery(group, 'T', random.integer(0, 20));
  const fromOffset = row.state.nextOffset;
  const runs = [{ fromOffset, count: 1, dropped: false }];
  row.state.deliver({ ...ORDER, runs, endOffset: fromOffset + 1 }, id, 1_000);
  if (random.withProbability(0.9)) row.state.ack(fromOffset, id);
  tables.deliveryChanged(row);
}

test('checkpoints match the current rows, even if rows change after they were encoded', () => {
  const random = createPrng(1);
  const tables = new Tables(new MemoryStateStore());
  const now = () =>
    new Map([...tables.rows()].map((row) => [row.key, row.encode().toString('hex')]));
  const saved = now();
  for (let checkpoint = 0; checkpoint < 15; checkpoint++) {
    for (let i = 0; i < 300; i++) change(tables, random);
    const steps = tables.unsaved.encodeAhead();
    while (steps.next().done !== true) for (let i = 0; i < 5; i++) change(tables, random);
    tables.changed(tables.shared);
    const { puts, deletes } = atOnce(tables.unsaved.take());
    for (const key of deletes) saved.delete(key);
    for (const [key, bytes] of puts) saved.set(key, bytes.toString('hex'));
    expect(saved).toEqual(now());
  }
});

test('a checkpoint completes large deletions in steps, and keeps the rows that were recreated', () => {
  const tables = new Tables(new MemoryStateStore());
  const group = new GroupRow({ name: 'g', fifo: false, maxAttempts: 3 }, 1);
  tables.putGroup(group);
  const recreate = (count: number): void => {
    if (tables.topics.has('T')) tables.deleteTopic(tables.topics.get('T')!);
    tables.putTopic(new TopicRow({ name: 'T', type: 'LITE', queues: 1, permission: 6 }, count));
    for (let i = 0; i < count; i++) {
      const { id } = tables.lite.open('T', 1, `l-${i}`, count);
      tables.deliveryChanged(tables.openDelivery(group, 'T', id));
    }
  };
  const now = () =>
    new Map([...tables.rows()].map((row) => [row.key, row.encode().toString('hex')]));
  recreate(1_200);
  const saved = now();
  tables.unsaved.encodeAhead().next();
  for (const count of [1_100, 10, 5]) recreate(count);
  const steps = tables.unsaved.take();
  expect(steps.next().done).toBe(false);
  const { puts, deletes } = atOnce(steps);
  for (const key of deletes) saved.delete(key);
  for (const [key, bytes] of puts) saved.set(key, bytes.toString('hex'));
  expect(saved).toEqual(now());
  expect([...puts.keys()].filter((key) => deletes.has(key))).toEqual([]);
});

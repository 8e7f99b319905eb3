import { expect, jest, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { ROWS } from '@raftmq/broker-store/schema';
import { javaStringHashCode } from '@raftmq/protocol';
import { MemoryConsumeQueueStore } from '../../testing/single-node.js';
import { DeliveryQueues } from './delivery-queues.js';
import { BLOCK_ENTRIES, LiteHashCache } from './lite-hash-cache.js';
import { type LiteTopicRow } from './lite-rows.js';
import { LiteTable } from './lite-table.js';

const tracker = { changed: jest.fn(), dropped: jest.fn(), touched: jest.fn() };
/** The first two have the same hash. The hash of the third is negative. */
const NAMES = ['Aa', 'BB', 'session-1', 'a', 'b', 'c', 'd'];

test.each([1, 2, 3, 5, 8, 1_000])(
  'with a cache of %i blocks, reads find what a plain scan finds',
  async (blocksMax) => {
    const random = createPrng(blocksMax);
    const store = new MemoryConsumeQueueStore();
    let table = new LiteTable(tracker, new LiteHashCache(blocksMax));
    /** The lite topic of each message, by position. */
    const owners: string[] = [];
    let compared = 0;

    const append = (topic: string, name: string, count: number): void => {
      const lite = table.open(topic, 2, name, 0);
      const hash = javaStringHashCode(name);
      for (let i = 0; i < count; i++) {
        const offset = store.maxOffset(topic, lite.queueId);
        store.append(topic, lite.queueId, offset, owners.push(name) - 1, 1, hash);
        lite.append(offset, 0);
      }
    };
    const compare = ({ topic, id, queueId, name, endOffset }: LiteTopicRow): void => {
      const queues = new DeliveryQueues(store, table);
      let at = random.integer(0, endOffset);
      const all = store.read(topic, queueId, at, Infinity);
      const expected: number[][] = [];
      all.positions.forEach((position, i) => {
        if (owners[position] === name) expected.push([all.fromOffset + i, position]);
      });
      // A redelivery must find its message with one read.
      for (const [offset, position] of expected.filter(() => random.withProbability(0.2)))
        expect(queues.read(topic, id, offset!, 1).positions).toEqual([position]);
      const found: number[][] = [];
      while (at < endOffset) {
        const { fromOffset, count, positions } = queues.read(topic, id, at, 1);
        if (fromOffset + count <= at) throw new Error(`no progress at offset ${at}`);
        at = fromOffset + count;
        if (count === 0) continue;
        const owner = owners[positions[0]!]!;
        const collides = owner !== name && javaStringHashCode(owner) === javaStringHashCode(name);
        if (!collides) found.push([fromOffset, positions[0]!]);
      }
      expect({ found, at }).toEqual({ found: expected, at: endOffset });
      expect(table.hashes.size).toBeLessThanOrEqual(blocksMax);
      compared += found.length;
    };

    for (let step = 0; step < 600; step++) {
      const topic = random.pick(['L', 'L2']);
      const name = random.pick(NAMES);
      append(topic, name, random.integer(1, 3));
      append(topic, random.pick(['x', 'y']), random.pick([0, 1, 30, 200, BLOCK_ENTRIES]));
      if (random.withProbability(0.04)) {
        const id = random.integer(0, 1);
        const min = store.minOffset(topic, id);
        const max = store.maxOffset(topic, id);
        store.forgetBelow(topic, id, random.pick([random.integer(min, max), max]));
      } else if (random.withProbability(0.015)) {
        table.dropParent(topic);
        await store.deleteTopic(topic);
      } else if (random.withProbability(0.005)) {
        const rows = [...table.rows()];
        table = new LiteTable(tracker, new LiteHashCache(blocksMax));
        for (const row of rows) {
          const { kind } = ROWS.parse(row.key)!;
          if (kind === 'lite-parent') table.loadParent(row.key, row.encode());
          else if (kind === 'lite-topic') table.loadTopic(row.key, row.encode());
          else table.loadClient(row.key, row.encode());
        }
      }
      const lite = table.byName(topic, random.pick(NAMES));
      if (lite !== undefined) compare(lite);
    }
    expect(compared).toBeGreaterThan(500);
  },
);

import { expect, test } from '@jest/globals';
import { liteAction } from '@raftmq/protocol';
import { bodies, Leader } from '../../testing/lite-fixture.js';
import { SCAN_BUDGET } from '../receive/selection.js';

const NAMES = ['a', 'b', 'c', 'd'];
/** The messages of another lite topic after each round of sends. One gap exceeds two scans. */
const GAPS = [1_500, 2 * SCAN_BUDGET + 3_000, 0, 0, 0, 0, 0];

test('lite topics that catch up after a failover share one read of their queue, in bounded scans', async () => {
  const leader = new Leader();
  await leader.start();
  await leader.service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
  for (const [round, gap] of GAPS.entries()) {
    for (const name of NAMES) await leader.send(name, `${name}${round}`);
    for (let sent = 0; sent < gap; sent += 500) {
      const batch = Array.from({ length: 500 }, (_, i) => `${round}-${sent + i}`);
      await leader.send('other', batch);
    }
  }
  await leader.checkpoint();

  const { consumeQueues } = leader;
  const read = consumeQueues.read.bind(consumeQueues);
  const entries = { total: 0, atOnce: 0, atOnceMax: 0 };
  consumeQueues.read = (...args) => {
    const slice = read(...args);
    queueMicrotask(() => (entries.atOnce = 0));
    entries.total += slice.count;
    entries.atOnce += slice.count;
    entries.atOnceMax = Math.max(entries.atOnceMax, entries.atOnce);
    return slice;
  };

  for (const fifo of [false, true]) {
    const group = `fifo-${fifo}`;
    await leader.failOver();
    await leader.subscribe('one', [], liteAction.COMPLETE_ADD, null, 'g');
    const { config } = leader.state.tables.groups.get('g')!;
    await leader.service.metadata.putGroup({ ...config, name: group, fifo });
    await leader.subscribe('one', NAMES, liteAction.COMPLETE_ADD, null, group);
    entries.total = entries.atOnceMax = 0;
    const received: string[] = [];
    for (;;) {
      const messages = await leader.receive('one', { group });
      if (messages.length === 0) break;
      received.push(...bodies(messages));
      await leader.ack(messages, group);
    }
    for (const name of NAMES)
      expect(received.filter((body) => body[0] === name)).toEqual(GAPS.map((_, i) => name + i));
    expect(entries.total).toBeLessThan(1.1 * consumeQueues.maxOffset('L', 0));
    expect(entries.atOnceMax).toBeLessThan(1.1 * SCAN_BUDGET);
  }
  leader.service.stop();
  expect(leader.state.tables.lite.hashes.size).toBe(0);
});

import { expect, test } from '@jest/globals';
import { loadService } from '@raftmq/rpc';
import { ManualClock } from '../../../testing/single-node.js';
import { writeLongResponse } from './response.js';

const { response } = loadService('raftmq.admin.v1.Admin').get('ListTopics')!;

test('a long list is generated and written in parts, and read as one response', async () => {
  const clock = new ManualClock();
  let made = 0;
  function* topics(): Iterable<object> {
    for (; made < 1_000; made++) yield { topic: { name: `t-${made}` }, queues: [{ queueId: 3 }] };
  }
  const result = { code: 20000, message: 'OK' };
  const writing = writeLongResponse(response, { result, topics: topics() }, clock);
  expect(made).toBeLessThan(100);
  await clock.advance(1);
  const reply = response.decode(await writing) as { result: object; topics: object[] };
  expect(reply.result).toEqual(result);
  expect(reply.topics).toHaveLength(1_000);
  expect(reply.topics[999]).toMatchObject({ topic: { name: 't-999' }, queues: [{ queueId: 3 }] });
});

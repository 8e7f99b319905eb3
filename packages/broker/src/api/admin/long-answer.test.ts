import { expect, test } from '@jest/globals';
import { loadService } from '@raftmq/rpc';
import { ManualClock } from '../../testing/single-node.js';
import { writeLongAnswer } from './long-answer.js';

const { response } = loadService('raftmq.admin.v1.Admin').get('ListTopics')!;

test('a long list is made and written in turns, and read as one answer', async () => {
  const clock = new ManualClock();
  let made = 0;
  function* topics(): Iterable<object> {
    for (; made < 1_000; made++) yield { topic: { name: `t-${made}` }, queues: [{ queueId: 3 }] };
  }
  const result = { code: 20000, message: 'OK' };
  const writing = writeLongAnswer(response, { result, topics: topics() }, clock);
  expect(made).toBeLessThan(100);
  await clock.advance(1);
  const answer = response.decode(await writing) as { result: object; topics: object[] };
  expect(answer.result).toEqual(result);
  expect(answer.topics).toHaveLength(1_000);
  expect(answer.topics[999]).toMatchObject({ topic: { name: 't-999' }, queues: [{ queueId: 3 }] });
});

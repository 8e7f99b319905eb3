import { expect, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { loadService } from '@raftmq/rpc';
import { writeLongResponse } from './response.js';

test('the long lists inside an entry are encoded in parts too', async () => {
  const { response: codec } = loadService('raftmq.admin.v1.Admin').get('DescribeQueues')!;
  const offsets = Array.from({ length: 3_000 }, (_, queueId) => ({ queueId, offset: 1 }));
  const readers = [{ group: 'a' }, { group: 'b', offsets }, { group: 'c' }];
  const response = {
    topics: [{ generation: '1' }, { generation: '2', readers }, { generation: '3' }],
  };
  const sizes: number[] = [];
  const encode = (part: object): Buffer => {
    const bytes = codec.encode(part);
    sizes.push(bytes.length);
    return bytes;
  };
  const bytes = await writeLongResponse({ ...codec, encode }, response, systemClock);
  expect(codec.decode(bytes)).toEqual(codec.decode(codec.encode(response)));
  expect(Math.max(...sizes)).toBeLessThan(bytes.length / 2);
});

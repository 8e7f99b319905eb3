/* The limits around `maxMessageBytes`. `test/jobs/large-messages.test.ts` follows the largest message. */
import { beforeAll, expect, test } from '@jest/globals';
import { startCluster, type Cluster } from '../../harness/index.js';
import { batchOf, sendFields } from '../../harness/remoting-client.js';

const body = Buffer.alloc(4.5 * 1024 * 1024, 'x');
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ settings: { maxMessageBytes: 2 ** 24 } });
  await cluster.createTopic('large');
});

test('both protocols send above 4 MiB', async () => {
  const producer = await cluster.producer();
  await cluster.remoting().send('large', body, { UNIQ_KEY: 'stored' });
  await producer.send({ topic: 'large', body });
});

test('a send is refused if its delivery or its response might exceed a frame', async () => {
  const client = cluster.remoting();
  await expect(client.send('large', Buffer.alloc(16_646_145))).rejects.toThrow('max 16646144');
  const part = batchOf(['x']);
  const batch = Buffer.alloc(200_000 * part.length, part);
  await expect(client.ok('SEND_BATCH_MESSAGE', sendFields('large'), batch)).rejects.toThrow(
    'send smaller batches',
  );
});

test('after the limit is lowered, a consumer can return only a stored large message', async () => {
  await cluster.run('config', 'set', 'maxMessageBytes', '1MiB');
  const client = cluster.remoting();
  const fail = (UNIQ_KEY: string) =>
    client.send('%RETRY%large', body, { UNIQ_KEY, RETRY_TOPIC: 'large' });
  expect((await client.pull('large'))[0]!.body.equals(body)).toBe(true);
  await fail('stored');
  await expect(fail('other')).rejects.toThrow('maxMessageBytes');
});

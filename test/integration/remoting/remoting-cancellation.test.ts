import { beforeAll, describe, expect, test } from '@jest/globals';
import { encodeSendPart } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { sendFields, type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';

const LATER = { TIMER_DELIVER_MS: Date.now() + 3_600_000 };

let cluster: Cluster;
let client: TestRemotingClient;

async function pendingIds(topic: string): Promise<string[]> {
  const { messages } = await cluster.admin.delayedMessages.list({ topic });
  return messages.map(({ messageId }) => messageId).sort();
}

const cancel = (topic: string, id: string, time: Fields = LATER): Promise<unknown> =>
  client.send(topic, 'cancellation', { ...time, TIMER_DEL_UNIQKEY: id });

describe('a send with TIMER_DEL_UNIQKEY, which cancels a timer in RocketMQ 5.5.1', () => {
  beforeAll(async () => {
    cluster = await startCluster({ replicas: 3 });
    client = cluster.remoting(await cluster.follower());
    for (const name of ['named', 'other', 'retried', 'late', 'malformed'])
      await cluster.createTopic(name, 'DELAY', 1);
  });

  test('recalls only the named message of its topic, is not stored, and can be repeated', async () => {
    for (const UNIQ_KEY of ['a', 'b', 'c']) await client.send('named', 'x', { ...LATER, UNIQ_KEY });
    await client.send('other', 'x', { ...LATER, UNIQ_KEY: 'a' });
    for (const id of ['a', 'named+b', 'a']) await cancel('named', id);
    expect(await pendingIds('named')).toEqual(['c']);
    expect(await pendingIds('other')).toEqual(['a']);
  });

  test('recalls every copy of a retried send, whatever their delivery times', async () => {
    for (const time of [LATER, LATER, { TIMER_DELAY_SEC: 600 }, { DELAY: 18 }])
      await client.send('retried', 'x', { ...time, UNIQ_KEY: 'r' });
    await cancel('retried', 'r');
    expect(await pendingIds('retried')).toEqual([]);
  });

  test('fails for a delivered or unknown message', async () => {
    await client.send('late', 'x', { TIMER_DELAY_MS: 1, UNIQ_KEY: 'delivered' });
    await client.pull('late');
    for (const id of ['delivered', 'unknown'])
      await expect(cancel('late', id)).rejects.toThrow(
        'TIMER_DEL_UNIQKEY names no pending message',
      );
  });

  test('is refused without a delivery time, in a transaction and in a batch', async () => {
    const topic = 'malformed';
    await client.send(topic, 'x', { ...LATER, UNIQ_KEY: 'm' });
    const properties = new Map([['TIMER_DEL_UNIQKEY', 'm']]);
    const batch = encodeSendPart({ flag: 0, body: Buffer.from('x'), properties });
    for (const send of [
      () => cancel(topic, 'm', {}),
      () => client.send(topic, 'x', { ...LATER, TIMER_DEL_UNIQKEY: 'm' }, { f: 4 }),
      () => client.ok('SEND_BATCH_MESSAGE', sendFields(topic), batch),
    ])
      await expect(send()).rejects.toThrow('TIMER_DEL_UNIQKEY');
    expect(await pendingIds(topic)).toEqual(['m']);
  });
});

test('a cancellation needs every broker group that may have the message', async () => {
  cluster = await startCluster({ groups: 2 });
  await cluster.createTopic('spread', 'DELAY', 1);
  const owner = cluster.remoting(await cluster.leader('broker-b'));
  client = cluster.remoting(await cluster.leader('broker-a'));
  for (const UNIQ_KEY of ['a', 'b']) await owner.send('spread', 'x', { ...LATER, UNIQ_KEY });
  await cancel('spread', 'a');
  expect(await pendingIds('spread')).toEqual(['b']);
  await expect(cancel('spread', 'unknown')).rejects.toThrow(/broker-a.*broker-b/);

  // A send that the producer retried is stored at both broker groups.
  await client.send('spread', 'x', { ...LATER, UNIQ_KEY: 'b' });
  const second = cluster.node(0, 'broker-b');
  await second.stop();
  await expect(cancel('spread', 'b')).rejects.toThrow('broker-b');
  await second.restart();
  await cluster.eventually('the cancellation succeeds', () =>
    cancel('spread', 'b').then(() => true),
  );
  expect(await pendingIds('spread')).toEqual([]);
});

test('a synchronous master confirms no cancellation, nor its repetition, without its slave', async () => {
  cluster = await startCluster({ pair: 'SYNC_MASTER' });
  await cluster.createTopic('paired', 'DELAY', 1);
  client = cluster.remoting(await cluster.leader());
  await client.send('paired', 'x', { ...LATER, UNIQ_KEY: 'a' });
  await (await cluster.follower()).stop();
  for (let i = 0; i < 2; i++)
    await expect(cancel('paired', 'a')).rejects.toThrow('it can still be lost');
});

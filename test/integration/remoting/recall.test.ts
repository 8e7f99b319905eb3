/* A recall handle works over both protocols, and at every broker group. */

import { beforeAll, expect, test } from '@jest/globals';
import { PROTOCOLS, type Protocol } from '../../harness/messaging.js';
import { startCluster, type Cluster } from '../../harness/index.js';

const DELAY_MS = 3_600_000;

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
  await cluster.createTopic('later', 'DELAY');
  await cluster.createTopic('plain');
});

const pending = (): Promise<number> => cluster.metricSum(/^raftmq_timers_pending/);

async function send(protocol: Protocol, topic: string) {
  if (protocol === 'gRPC')
    return (await cluster.producer()).send({ topic, body: 'x', delayMs: DELAY_MS });
  const properties = { UNIQ_KEY: 'ID1', TIMER_DELAY_MS: DELAY_MS };
  const { fields } = await cluster.remoting().send(topic, 'x', properties);
  return { messageId: 'ID1', recallHandle: fields['recallHandle']!, brokerName: 'broker-a' };
}

test.each(PROTOCOLS)(
  "a handle from %s has RocketMQ's format, and works over remoting at another broker group",
  async (protocol) => {
    const { messageId, recallHandle, brokerName } = await send(protocol, 'later');
    const words = Buffer.from(recallHandle, 'base64url').toString().split(' ', 5);
    expect(words).toEqual([
      'v1',
      'later',
      brokerName,
      expect.stringMatching(/^\d{13}$/),
      messageId,
    ]);
    expect(await pending()).toBe(1);
    const other = cluster.brokers().find(({ group }) => group !== brokerName);
    const request = { topic: 'later', recallHandle };
    const { fields } = await cluster.remoting(other).ok('RECALL_MESSAGE', request);
    expect(fields).toMatchObject({ msgId: messageId, MSG_REGION: 'DefaultRegion' });
    expect(await pending()).toBe(0);
  },
);

test.each(['later', 'plain'])(
  'a handle from remoting for topic %s works over gRPC',
  async (topic) => {
    const { messageId, recallHandle } = await send('remoting', topic);
    expect(await pending()).toBe(1);
    expect(await (await cluster.producer()).recall(topic, recallHandle)).toBe(messageId);
    expect(await pending()).toBe(0);
  },
);

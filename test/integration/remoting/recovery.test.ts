/* What a remoting consumer's outage costs the broker. */

import { beforeAll, expect, jest, test } from '@jest/globals';
import {
  messagesIn,
  prepareStoredMessage,
  responseCode,
  sealStoredMessage,
  SUCCESS,
  writeStoredMessage,
  type StoredMessage,
} from '@raftmq/protocol';
import { Archiver } from '../../../packages/broker/src/archive/write/archiver.js';
import { suspendedClock } from '../../harness/clocks.js';
import { startCluster, type Cluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

const COLD_READ_BYTES = 'raftmq_store_cold_read_bytes_total';
/** Where the body starts in a record with IPv4 hosts. */
const BODY_AT = 88;
const QUEUE_OFFSET_AT = 20;
const CACHE_BYTES = 64 * 1024;

const clock = suspendedClock();
let cluster: Cluster;
beforeAll(async () => {
  // The archiver samples the log every few seconds, and the metric would count those reads too.
  jest.spyOn(Archiver.prototype, 'start').mockReturnValue();
  cluster = await startCluster({ settings: { cacheBytes: CACHE_BYTES }, inject: { clock } });
});

async function sendAll(topic: string, bodies: readonly (string | Buffer)[]): Promise<void> {
  await cluster.createTopic(topic);
  const producer = await cluster.producer();
  await producer.sendBatch(bodies.map((body) => ({ topic, body })));
}

test.each([
  { failure: 'reports', sizes: [32, 32] },
  { failure: 'does not report', sizes: [1, 3, 7, 15, 31, 7] },
])('a POP consumer that $failure its failures recovers in batches', async ({ failure, sizes }) => {
  const topic = `pop-${sizes.length}`;
  await sendAll(topic, Array(64).fill('body'));
  const client = cluster.remoting();
  const info = { properties: { maxReconsumeTimes: '16', consumeMessageBatchMaxSize: '1' } };
  client.respond = () => ({ ...SUCCESS, body: Buffer.from(JSON.stringify(info)) });
  const fields = { ...pullFields(topic), queueId: -1, pollTime: 15_000 };
  const pop = async (invisibleTime: number) =>
    messagesIn(await client.ok('POP_MESSAGE', { ...fields, invisibleTime }));
  const receipt = ({ properties, queueOffset }: StoredMessage) => ({
    ...fields,
    extraInfo: properties.get('POP_CK')!,
    offset: queueOffset,
  });
  for (let attempt = 1; attempt <= 2; attempt++) {
    const failed = [...(await pop(60_000)), ...(await pop(60_000))];
    expect(failed).toHaveLength(64);
    const release = (message: StoredMessage) =>
      client.ok('CHANGE_MESSAGE_INVISIBLETIME', { ...receipt(message), invisibleTime: 0 });
    if (failure === 'reports') await Promise.all(failed.map(release));
    else clock.suspendedMs += 60_001;
  }
  for (const size of sizes) {
    const messages = await pop(60_000);
    expect(messages).toHaveLength(size);
    await Promise.all(messages.map((message) => client.ok('ACK_MESSAGE', receipt(message))));
  }
});

/** Moves all earlier entries out of the cache. */
const evict = (topic: string) => sendAll(topic, [Buffer.alloc(2 * CACHE_BYTES)]);

const sendBack = (group: string, offset: number) =>
  cluster.remoting().call('CONSUMER_SEND_MSG_BACK', { group, offset, maxReconsumeTimes: 0 });

test.each([1_000, 10_000])('a send-back reads only its message of %i bytes', async (sizeBytes) => {
  const topic = `backlog-${sizeBytes}`;
  await sendAll(topic, Array(100).fill('b'.repeat(sizeBytes)));
  await evict(`after-${topic}`);
  const failed = (await cluster.remoting().pull(topic))[7]!;
  const before = await cluster.node().metric(COLD_READ_BYTES);
  expect((await sendBack(topic, failed.physicalOffset)).code).toBe(responseCode.SUCCESS);
  const readBytes = (await cluster.node().metric(COLD_READ_BYTES)) - before;
  expect(readBytes).toBeGreaterThan(sizeBytes);
  expect(readBytes).toBeLessThan(sizeBytes + 4_096);
  const { letters } = await cluster.admin.deadLetters.page({ consumerGroup: topic });
  expect(letters).toHaveLength(1);
});

test.each([
  ['first', 0n],
  ['negative', -1n],
  ['huge', 2n ** 62n],
])('a valid record inside a body cannot be sent back (%s offset)', async (name, queueOffset) => {
  const client = cluster.remoting();
  const topic = `forged-${name}`;
  await cluster.createTopic(topic);
  const forged = prepareStoredMessage(
    {
      messageId: 'FORGED',
      body: Buffer.from('forged'),
      tag: null,
      keys: [],
      userProperties: [],
      messageGroup: null,
      traceContext: null,
      bornTimestampMs: 1,
      bornHost: '',
      gzip: false,
    },
    topic,
  );
  /** Sends a record that claims this position. @returns its real position */
  const send = async (physicalOffset: number): Promise<number> => {
    const body = Buffer.alloc(forged.sizeBytes);
    const placement = { queueId: 0, queueOffset: 0, physicalOffset, storeTimestampMs: 1 };
    writeStoredMessage(body, 0, forged, placement);
    body.writeBigInt64BE(queueOffset, QUEUE_OFFSET_AT);
    sealStoredMessage(body, 0);
    await client.send(topic, body, { UNIQ_KEY: String(physicalOffset).padStart(16, '0') });
    return (await client.pull(topic)).at(-1)!.physicalOffset + BODY_AT;
  };
  // Equal sends are equally far apart, which predicts the position of the next body.
  let previous = await send(1);
  let last = await send(2);
  for (let tries = 0; ; tries++) {
    const predicted = 2 * last - previous;
    [previous, last] = [last, await send(predicted)];
    if (last === predicted) break;
    expect(tries).toBeLessThan(10);
  }
  await evict(`after-${topic}`);
  expect((await sendBack(topic, last)).remark).toMatch(/is not stored at commit log position/);
});

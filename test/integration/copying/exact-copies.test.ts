import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { TopicCopy } from '@raftmq/cli';
import { type AdminClient, type TopicInfo } from '@raftmq/client';
import {
  copyStoredMessage,
  decodeStoredMessage,
  encodeStoredMessage,
  prepareStoredMessage,
  sysFlag,
} from '@raftmq/protocol';
import { AdjustableClock } from '../../harness/clocks.js';
import { startCluster } from '../../harness/index.js';

/* `AdminClient.copies` and `TopicCopy`, against a broker in this process. */

const SOURCE = { brokerGroup: 'elsewhere', queueId: 1, generation: 'g' };
const clock = new AdjustableClock();
let admin: AdminClient;
let brokerGroup: string;

beforeAll(async () => {
  ({ admin } = await startCluster({ inject: { clock } }));
  brokerGroup = (await admin.copies.describe())[0]!.brokerGroup;
});

function stored(offset: number, body = Buffer.of(4, 34, 77, 24), more: string[] = []): Buffer {
  const message = {
    messageId: 'SAME',
    body,
    tag: 'paid',
    keys: ['a b'],
    userProperties: [
      'empty',
      '',
      '__LITE_TOPIC',
      'chat',
      'TIMER_DELIVER_MS',
      '9999999999999',
      ...more,
    ],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1_700_000_000_000,
    bornHost: '10.0.0.1:5000',
    gzip: true,
    compression: 0x100,
    flag: -7,
  };
  const options = { reconsumeTimes: 3, sysFlag: sysFlag.TRANSACTION_COMMIT };
  const record = encodeStoredMessage(prepareStoredMessage(message, 'original', options));
  record.writeBigInt64BE(BigInt(offset), 20);
  return record;
}

/** What a copy must keep. */
function content(record: Buffer): object {
  const { body, ...fields } = decodeStoredMessage(record);
  const place = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 0 };
  return { ...fields, ...place, topic: '', storeHost: '', body: body.toString('base64') };
}

async function create(topic: string, type: TopicInfo['type'] = 'NORMAL'): Promise<TopicCopy> {
  await admin.topics.create({ name: topic, type, queues: 2, permission: 4 });
  return open(topic);
}

function open(topic: string): Promise<TopicCopy> {
  return TopicCopy.open(admin, { name: 'test', topic });
}

async function read(topic: string, queueIds = [0, 1]): Promise<Buffer[]> {
  const all: Buffer[] = [];
  for (const queueId of queueIds)
    for (let offset = 0, count = 1; count > 0; offset += count) {
      const { records } = await admin.copies.read({ brokerGroup, topic, queueId, offset });
      count = records.length;
      all.push(...records);
    }
  return all;
}

test.each([
  ['normal', 'NORMAL'],
  ['fifo', 'FIFO'],
  ['delay', 'DELAY'],
  ['transaction', 'TRANSACTION'],
  ['priority', 'PRIORITY'],
  ['lite', 'LITE'],
  ['%RETRY%g', 'NORMAL'],
  ['%DLQ%g', 'NORMAL'],
] as const)(
  'a copy into the read-only topic %s is exact and visible at once',
  async (topic, type) => {
    const copy = await create(topic, type);
    // Equal ids and bodies are two messages, and source offsets may have holes.
    expect(await copy.append(SOURCE, [stored(5), stored(2 ** 40)])).toBe(2);
    const copies = await read(topic, type === 'LITE' ? [0, 1] : [1]);
    expect(copies.map(content)).toEqual([stored(0), stored(0)].map(content));
    expect(copy.originOf(brokerGroup, copies[1]!)).toEqual({ ...SOURCE, offset: 2 ** 40 });
    expect(copy.originOf(brokerGroup, copyStoredMessage(copies[1]!, {}))).toBeNull();
  },
);

test('a message at the limits of both body and properties is copied', async () => {
  const body = Buffer.alloc(4 * 1024 * 1024, 1);
  const usedBytes = stored(0, Buffer.alloc(0), ['pad', '']).length - 91 - 'original'.length;
  const records = [0, 1, 2].map((n) => stored(n, body, ['pad', 'x'.repeat(32_767 - usedBytes)]));
  await (await create('large')).append(SOURCE, records);
  expect((await read('large')).map(content)).toEqual(records.map(content));
});

test('tools that repeat or race an append store each record once', async () => {
  await create('raced');
  const records = [0, 1, 2].map((n) => stored(n));
  for (const count of [1, 2]) {
    const tools = await Promise.all([open('raced'), open('raced'), open('raced')]);
    await Promise.allSettled(
      tools.slice(1).map((tool) => tool.append(SOURCE, records.slice(0, count))),
    );
    await expect(tools[0].append(SOURCE, records)).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
  }
  const resumed = await open('raced');
  expect(resumed.progress(SOURCE)).toMatchObject({ nextOffset: 2 });
  expect(await resumed.append(SOURCE, records)).toBe(1);
  expect(await read('raced')).toHaveLength(3);
  expect((await open('raced')).foreignCount).toBe(0);
});

test('the progress of a copy ends with its topic, and an append for the earlier topic stores nothing', async () => {
  const old = await create('again');
  await old.append(SOURCE, [stored(0)]);
  await admin.topics.delete('again');
  expect((await create('again')).progress(SOURCE)).toBeNull();
  await expect(old.append(SOURCE, [stored(1)])).rejects.toThrow('was recreated');
  expect(await read('again')).toEqual([]);
});

test('a damaged record is refused with its whole call', async () => {
  const damaged = stored(1);
  damaged[88] = 0;
  const copy = await create('damaged');
  await expect(copy.append(SOURCE, [stored(0), damaged])).rejects.toThrow('checksum');
  expect(await read('damaged')).toEqual([]);
});

test.each([-(2n ** 53n), 2n ** 53n])(
  'a record with the born time %d is refused, because no consumer could receive it',
  async (bornMs) => {
    const record = stored(0);
    record.writeBigInt64BE(bornMs, 40);
    const copy = await create(`born${bornMs}`);
    await expect(copy.append(SOURCE, [record])).rejects.toThrow('born time');
  },
);

test('a read below the first retained message shows the gap', async () => {
  await (await create('purged')).append(SOURCE, [stored(0), stored(1)]);
  await admin.topics.purge('purged');
  expect(
    await admin.copies.read({ brokerGroup, topic: 'purged', queueId: 1, offset: 0 }),
  ).toMatchObject({ minOffset: 2, maxOffset: 2, fromOffset: 2, records: [] });
});

test('a copied timer waits for its time, and can be recalled until then', async () => {
  const dueMs = Date.now() + 3_600_000;
  const timers = [7, 9].map((id) => ({ id, dueMs, record: stored(0, Buffer.of(id)) }));
  const copy = await create('waiting');
  await copy.appendTimers({ ...SOURCE, queueId: -1 }, timers);
  const listed = (await admin.copies.listTimers({ brokerGroup, topic: 'waiting' })).timers;
  expect(listed.map(({ origin }) => copy.originOf(brokerGroup, origin)?.offset)).toEqual([7, 9]);
  await admin.copies.recallTimers(brokerGroup, listed.slice(0, 1));
  expect(await read('waiting')).toEqual([]);
  clock.turnForward(3_600_000);
  await waitFor(async () => (await read('waiting')).length > 0, 'the timer fires');
  expect((await read('waiting')).map(content)).toEqual([content(timers[1]!.record)]);
});

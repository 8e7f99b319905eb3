import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { defaultsOf, systemClock } from '@raftmq/base';
import {
  ALL_MESSAGES,
  filterType,
  javaStringHashCode,
  parseMessageFilter,
  READ_WRITE,
  retryTopic,
  storedBody,
  tagFilter,
} from '@raftmq/protocol';
import { type PullRequest, type ReceiveRequest } from '../messaging.js';
import { ArchivedService } from '../testing/archived-service.js';
import { codeOf, testMessage, type ServiceFixture } from '../testing/service-fixture.js';
import { settle } from '../testing/single-node.js';
import { MessageQueries } from './query/message-queries.js';
import { MessageTraces } from './query/message-trace.js';
import { querySettings } from './query/settings.js';
import { QueueDivision } from './receive/queue-division.js';

const UNAVAILABLE = 'ARCHIVE_UNAVAILABLE';
const SQL = parseMessageFilter(filterType.SQL, "TAGS <> 'b'", true);
const ANY_TIME = { fromMs: 0, throughMs: Infinity, beforePosition: null };
const BY_KEY = { topic: 'T', key: 'k', countMax: 9, ...ANY_TIME };

let archived: ArchivedService;
let f: ServiceFixture;
let queries: MessageQueries;
let traces: MessageTraces;

beforeEach(async () => {
  ({ f } = archived = await new ArchivedService().start());
  await putTopic('T', 1);
  const source = {
    tables: f.state.tables,
    consumeQueues: f.service.queues,
    log: f.service.log,
    messageIndex: { find: () => Promise.resolve({ positions: [], missingBytes: 0 }) },
    settings: defaultsOf(querySettings),
    clock: systemClock,
  };
  queries = new MessageQueries(source);
  traces = new MessageTraces(source, queries);
});
afterEach(() => archived.close());

function putTopic(name: string, queues: number) {
  return f.service.metadata.putTopic({ name, type: 'NORMAL', queues, permission: READ_WRITE });
}

/** Sends a message for each letter, 10 ms apart. */
async function send(letters: string, topic = 'T'): Promise<void> {
  for (const letter of letters) {
    await f.publish(testMessage(letter, { tag: letter, keys: ['k'] }), topic);
    await f.clock.advance(10);
  }
}

/** The bodies with their delivery attempts. */
async function receive(fields: Partial<ReceiveRequest> = {}): Promise<string> {
  return (await f.receive(fields)).map(({ body, attempt }) => body + attempt).join(' ');
}

/** Lets time pass while a call runs. */
async function during<T>(call: Promise<T>, durationMs = 1_000): Promise<T> {
  call.catch(() => undefined);
  await settle();
  await f.clock.advance(durationMs);
  return call;
}

async function pull(at: 'consumers' | 'replicaReads', fields: Partial<PullRequest> = {}) {
  const { records } = await f.service[at].pull({
    group: 'p',
    topic: 'T',
    queueId: 0,
    offset: 0,
    batchSize: 9,
    pollingMs: 0,
    filter: ALL_MESSAGES,
    signal: new AbortController().signal,
    ...fields,
  });
  return records.map((record) => String(storedBody(record))).join('');
}

const offsetAt = (timestampMs: number) =>
  f.service.consumers.queryOffset('T', 0, { kind: 'timestamp', timestampMs });
const bodiesOf = ({ messages }: Pick<Awaited<ReturnType<MessageQueries['byId']>>, 'messages'>) =>
  messages.map(({ message }) => String(message.body)).join('');

describe('a queue in two files and the log', () => {
  let startMs: number;
  beforeEach(async () => {
    startMs = f.clock.wallMs();
    for (const letters of ['ab', 'cd']) {
      await send(letters);
      await archived.archive();
    }
    await send('ef');
  });

  test.each([0, 1, 4])('has full slices, with %i placeholders in its ConsumeQueue', (count) => {
    f.consumeQueues.starts.set('T/0', 4 - count);
    for (let i = 0; i < count; i++)
      f.consumeQueues.entries.get('T/0')!.unshift({ position: 0, sizeBytes: 0, tagHash: 0 });
    const { queues } = f.service;
    const hashes = [...'abcdef'].map(javaStringHashCode);
    for (let from = 0; from <= 6; from++) {
      for (let end = from; end <= 7; end++) {
        const tagHashes = hashes.slice(from, end);
        expect(queues.read('T', 0, from, end - from)).toMatchObject({
          fromOffset: from,
          tagHashes,
        });
        expect(queues.countTags('T', 0, from, end, new Set(hashes))).toBe(tagHashes.length);
      }
    }
  });

  test('starts at its start offset, even if the log has lost its first segment', () => {
    f.state.tables.topics.get('T')!.queues[0]!.startOffset = 1;
    expect(f.service.queues.read('T', 0, 0, 9)).toMatchObject({ fromOffset: 1, count: 5 });
    expect(f.service.queues.minOffset('T', 0)).toBe(1);
    f.node.log.firstPosition++;
    expect(f.service.queues.minOffset('T', 0)).toBe(1);
  });

  test('is received, pulled, filtered, listed and copied', async () => {
    let filtered = '';
    while (!filtered.includes('f')) filtered += `${await receive({ group: 's', filter: SQL })} `;
    expect(filtered).toBe('a1 c1 d1 e1 f1 ');
    expect(await receive()).toBe('a1 b1 c1 d1 e1 f1');
    expect(await pull('consumers', { filter: tagFilter(['b', 'e']) })).toBe('be');
    expect(await pull('replicaReads')).toBe('abcdef');
    const newest = { start: { kind: 'end' }, newestFirst: true, countMax: 9 } as const;
    expect(bodiesOf(await queries.list({ topic: 'T', queueId: 0, ...newest }))).toBe('fedcba');
    expect((await f.service.records.reader.read('T', 0, 0, 9)).records).toHaveLength(6);
  });

  test('converts between times and offsets without S3', async () => {
    for (let offset = 0; offset < 6; offset++) {
      const timeMs = startMs + 10 * offset;
      expect([await offsetAt(timeMs), await offsetAt(timeMs + 1)]).toEqual([offset, offset + 1]);
      expect(await queries.storedAtMs('T', 0, offset)).toBe(timeMs);
    }
    expect(archived.bucketReads).toBe(0);
  });

  test('is searched by key, and only in the files of the time range', async () => {
    expect(bodiesOf(await queries.byKey({ ...BY_KEY, fromMs: startMs + 20 }))).toBe('dc');
    expect(archived.bucketReads).toBe(1);
    expect(bodiesOf(await queries.byKey(BY_KEY))).toBe('dcba');
  });

  test('loses nothing when a segment is deleted during a read', async () => {
    f.node.log.slow = true;
    jest
      .spyOn(f.node.log, 'readRecord')
      .mockImplementationOnce(() => archived.archive().then(() => null));
    expect(await pull('consumers', { offset: 5 })).toBe('f');
  });
});

test('a trace continues from the archive into the log, and reports what it cannot read', async () => {
  await send('a');
  await archived.archive();
  const [delivered] = await f.receive();
  const file = await archived.archive();
  await f.ack('g', delivered!.handle);
  const { position } = (await queries.byId('id-a', '')).messages[0]!;
  const trace = async () => {
    const { events, missingBytes } = await traces.trace(position, null);
    return [...events.map(({ what }) => what), missingBytes > 0];
  };
  const repair = await archived.fault('outage', file);
  expect(await trace()).toEqual(['ACKED', true]);
  await repair();
  expect(await trace()).toEqual(['DELIVERED', 'ACKED', false]);
});

describe.each(['outage', 'hang', 'missing index'] as const)('during a fault: %s', (kind) => {
  /** Archives the log. The returned function ends the fault, and lets every backoff expire. */
  async function fault(): Promise<() => Promise<void>> {
    const repair = await archived.fault(kind, await archived.archive());
    return async () => {
      await repair();
      await pull('consumers');
      await f.clock.advance(5_000);
    };
  }

  test.each([ALL_MESSAGES, SQL])(
    'other queues are served, and no attempt is used',
    async (filter) => {
      await putTopic('T', 2);
      await send('a');
      const repair = await fault();
      await send('cd');
      expect(await during(receive({ filter, pollingMs: 5_000 }))).toBe('c1');
      expect(await codeOf(during(receive({ filter })))).toBe(UNAVAILABLE);
      await repair();
      expect(await receive({ filter })).toBe('a1 d1');
    },
  );

  test('a call that joins a delivery does not pass the unavailable message', async () => {
    await receive();
    await send('a');
    const repair = await fault();
    await send('b');
    const calls = [1, 2].map(() => codeOf(receive({ batchSize: 1, pollingMs: 900 })));
    expect(await during(Promise.all(calls))).toEqual([UNAVAILABLE, UNAVAILABLE]);
    await repair();
    expect(await receive()).toBe('a1 b1');
  });

  test('a waiting poll backs off, and gets its redelivery after the fault', async () => {
    await send('a');
    await receive({ invisibleMs: 1_000 });
    const repair = await fault();
    const reads = jest.spyOn(archived.store, 'readQueue');
    const polled = receive({ pollingMs: 30_000 });
    await during(settle(), 10_000);
    expect(reads.mock.calls.length).toBeLessThan(20);
    await repair();
    expect(await polled).toBe('a2');
  });

  test('a queue that remoting consumers no longer hold backs off too', async () => {
    await send('a');
    await receive({ invisibleMs: 1 });
    await fault();
    const reads = jest.spyOn(archived.store, 'readQueue');
    f.service.division.setRemoting('g', true);
    // Holding the queue after 50 reads ends a busy loop.
    const heldMs = jest
      .spyOn(QueueDivision.prototype, 'heldMs')
      .mockImplementation(() => (reads.mock.calls.length < 50 ? -1 : 1_000));
    await codeOf(during(receive({ pollingMs: 900 }), 2_000)).finally(() => heldMs.mockRestore());
    expect(reads.mock.calls.length).toBeLessThan(20);
  });

  test('a message becomes a dead letter only once it can be copied', async () => {
    await send('a');
    await receive({ invisibleMs: 1 });
    await f.service.metadata.putGroup({ ...f.service.metadata.group('g')!, maxAttempts: 1 });
    const repair = await fault();
    expect(await codeOf(during(receive({ pollingMs: 900 })))).toBe(UNAVAILABLE);
    await repair();
    expect(await receive()).toBe('');
    expect(await pull('consumers', { topic: '%DLQ%g' })).toBe('a');
  });

  test('the retry topic does not block the topic', async () => {
    await receive();
    await putTopic(retryTopic('g'), 1);
    await send('r', retryTopic('g'));
    await fault();
    await send('a');
    expect(await during(receive())).toBe('a1');
  });

  test('a read by position does not block the next one', async () => {
    await send('a');
    const [position] = queries.positionsOf('T', 0, 0, 1);
    const repair = await fault();
    await send('b');
    const blocked = codeOf(queries.at(position!));
    expect(await queries.at(queries.positionsOf('T', 0, 1, 1)[0]!)).not.toBeNull();
    await repair();
    expect(await blocked).toBe(kind === 'hang' ? 'OK' : UNAVAILABLE);
  });

  if (kind === 'hang') return;

  test('pulls and copies fail, queries are incomplete, and the queue keeps its start', async () => {
    await send('a');
    await fault();
    await send('b');
    expect(await codeOf(pull('consumers'))).toBe(UNAVAILABLE);
    expect(await codeOf(pull('replicaReads'))).toBe(UNAVAILABLE);
    expect(await codeOf(f.service.records.reader.read('T', 0, 0, 9))).toBe(UNAVAILABLE);
    expect((await queries.byId('id-a', '')).missingBytes).toBeGreaterThan(0);
    expect((await queries.byKey(BY_KEY)).missingBytes).toBeGreaterThan(0);
    expect(queries.startsWithin('T', 0, 2 ** 30)).toBe(true);
    expect(await pull('replicaReads', { offset: 1 })).toBe('b');
    expect(await offsetAt(f.clock.wallMs() - 10)).toBe(1);
  });

  test('a waiting pull fails without throwing into its wake-up', async () => {
    await send('a');
    await pull('consumers');
    const group = f.service.metadata.group('p')!;
    await f.service.metadata.putGroup({ ...group, consumeEnabled: false });
    const pulled = codeOf(pull('consumers', { pollingMs: 5_000 }));
    await fault();
    await f.service.metadata.putGroup(group);
    expect(await pulled).toBe(UNAVAILABLE);
  });
});

test.each(['key', 'record', 'trace'] as const)(
  '%s queries that wait for S3 leave their slots to other queries',
  async (kind) => {
    await send('a');
    const [old] = queries.positionsOf('T', 0, 0, 1);
    const end = await archived.fault('hang', await archived.archive());
    await send('b');
    const query = {
      key: () => queries.byKey(BY_KEY),
      record: () =>
        queries.guarded(null, ({ log }) =>
          log.readRecord(old!, f.service.queues.read('T', 0, 0, 1).sizesBytes[0]!),
        ),
      trace: () => traces.trace(old!, null),
    }[kind];
    const waiting = Array.from({ length: defaultsOf(querySettings).maxQueries }, () => query());
    // A search can pause before its first read.
    const isFree = () => queries.guarded(null, () => Promise.resolve(true)).catch(() => false);
    while (!(await Promise.all(waiting.map(isFree))).every(Boolean))
      await new Promise((resolve) => setImmediate(resolve));
    expect(await pull('consumers', { offset: 1 })).toBe('b');
    await expect(query()).rejects.toThrow('queries that read from S3');
    await end();
    await Promise.all(waiting);
    await query();
  },
);

test('a read of a queue whose topic was just deleted fails with a clear error', async () => {
  await send('ab');
  await archived.archive();
  await f.service.metadata.deleteTopic('T');
  expect(() => f.service.queues.read('T', 0, 0, 1)).toThrow('topic T was deleted');
});

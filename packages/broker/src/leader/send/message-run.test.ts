import { describe, expect, test } from '@jest/globals';
import { createPrng, silentLogger, type Prng } from '@raftmq/base';
import { hashKey, hashMessageId, TermHash } from '@raftmq/broker-store';
import {
  encodeSendMessageRequest,
  messageType,
  protocolLimits,
  readPlainSend,
  StoredView,
  type PlainSend,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES } from '@raftmq/raft';
import { READ_WRITE, type PublishMessage, type SendResult } from '../../messaging.js';
import { isRunHead } from '../../state/commands/index.js';
import { collectTerms, type AppliedTermSink } from '../../state/index-terms.js';
import { SendHistory } from '../../state/rebuild-dedup-window.js';
import { RecentSends } from '../../state/recent-sends.js';
import { openBrokerState } from '../../state/recovery.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import {
  MemoryConsumeQueueStore,
  MemoryStateStore,
  unexpectedFatal,
} from '../../testing/single-node.js';

const QUEUES = 4;

async function start(): Promise<ServiceFixture> {
  const fixture = await ServiceFixture.start();
  const topic = { name: 'T', type: 'MIXED', queues: QUEUES, permission: READ_WRITE } as const;
  await fixture.service.metadata.putTopic(topic);
  return fixture;
}

function plainOf(...messages: PublishMessage[]): PlainSend | null {
  const none = { deliveryTimestampMs: null, liteTopic: null, priority: null };
  const outgoing = messages.map((one) => ({ ...one, ...none, messageType: messageType.NORMAL }));
  const request = encodeSendMessageRequest({ namespace: '', name: 'T' }, outgoing);
  return readPlainSend(request, protocolLimits);
}

/** Sends as the gRPC API does: on the fast path if the messages allow it. */
function send({ service }: ServiceFixture, ...messages: PublishMessage[]): Promise<SendResult> {
  const plain = plainOf(...messages);
  return new Promise((stored, failed) => {
    if (plain === null || !service.sends.sendPlain('T', plain, '', { stored, failed }))
      stored(service.sends.send('T', messages));
  });
}

function heads({ node }: ServiceFixture): number {
  return node.log.entries.filter(({ frame, recordCount }) => {
    return recordCount > 0 && isRunHead(frame, ENTRY_HEADER_SIZE_BYTES);
  }).length;
}

/** Collects terms as texts. It hashes the id and the keys of a parsed message itself. */
function termList(): AppliedTermSink & { readonly terms: string[] } {
  const terms: string[] = [];
  const hash = new TermHash();
  const hashed = (high: number, low: number, position: number): void =>
    void terms.push(`${high}/${low} at ${position}`);
  const message = (view: StoredView, position: number): void => {
    hashMessageId(hash, view.bytes, view.idStart, view.idEnd);
    hashed(hash.high, hash.low, position);
    const keys = view.bytes.toString('latin1', view.keysStart, view.keysEnd);
    for (const { index, 0: key } of keys.matchAll(view.keysExact ? /[ -~]+/g : /[^ ]+/g)) {
      hashKey(hash, view, view.keysStart + index, view.keysStart + index + key.length);
      hashed(hash.high, hash.low, position);
    }
  };
  const ignore = (): void => undefined;
  return { terms, hashed, message, messageId: ignore, queueRange: ignore, applied: ignore };
}

function randomMessage(random: Prng, name: string): PublishMessage {
  return testMessage(name, {
    tag: random.pick([null, 'a', 'b']),
    keys: random.pick([[], ['k'], [name], ['k1', 'k2'], ['with space']]),
    bornHost: random.pick(['host', 'host', 'host', '10.0.0.1:5']),
  });
}

describe('runs', () => {
  test('concurrent sends share a proposal, and each gets its own offset', async () => {
    const fixture = await start();
    const { proposed } = fixture.node;
    const results = await Promise.all(['a', 'b', 'c'].map((id) => send(fixture, testMessage(id))));
    expect(fixture.node.proposed - proposed).toBe(1);
    expect(results.map((result) => result.firstQueueOffset)).toEqual([0, 1, 2]);
    expect(heads(fixture)).toBe(1);
  });

  test('a listener that throws fails only its own call', async () => {
    const fixture = await start();
    const errors: unknown[] = [];
    fixture.service.sends.sendPlain('T', plainOf(testMessage('a'))!, '', {
      stored() {
        throw new Error('cannot encode');
      },
      failed: (error) => errors.push(error),
    });
    expect((await send(fixture, testMessage('b'))).firstQueueOffset).toBe(1);
    expect(errors).toEqual([new Error('cannot encode')]);
  });

  test('many concurrent sends still spread evenly over the queues', async () => {
    const fixture = await start();
    const sends = Array.from({ length: 256 }, (_, i) => send(fixture, testMessage(`m${i}`)));
    const counts = new Array<number>(QUEUES).fill(0);
    for (const { queueId } of await Promise.all(sends)) counts[queueId]!++;
    expect(counts).toEqual([64, 64, 64, 64]);
  });

  test('a call for a queue does not overtake an earlier call with a message group', async () => {
    const fixture = await start();
    const { sends } = fixture.service;
    const ordered = (id: string): Promise<SendResult> =>
      sends.send('T', [testMessage(id, { messageGroup: 'g' })]);
    const { queueId } = await ordered('first');
    const chosen = (id: string): Promise<SendResult> =>
      sends.send('T', [{ ...testMessage(id), chosenQueueId: queueId }]);
    const results = await Promise.all([chosen('a'), ordered('b'), chosen('c'), chosen('d')]);
    expect(results.map((result) => result.firstQueueOffset)).toEqual([1, 2, 3, 4]);
  });

  test('every call of a lost run fails, and the next call starts a new run', async () => {
    const fixture = await start();
    fixture.node.hold = true;
    const codes = ['a', 'b'].map((id) => codeOf(send(fixture, testMessage(id))));
    fixture.node.lose();
    expect(await Promise.all(codes)).toEqual(['HA_NOT_AVAILABLE', 'HA_NOT_AVAILABLE']);
    fixture.node.hold = false;
    expect((await send(fixture, testMessage('c'))).firstQueueOffset).toBe(0);
  });

  test.each([1, 2, 3])('rows give what parsing the records gives (seed %i)', async (seed) => {
    const random = createPrng(seed);
    const fixture = await start();
    const sent: PublishMessage[] = [];
    for (let turn = 0; turn < 20; turn++) {
      const calls = Array.from({ length: random.integer(1, 12) }, () => {
        const messages = Array.from({ length: random.integer(1, 4) }, (_, i) =>
          randomMessage(random, `m${sent.length + i}`),
        );
        sent.push(...messages);
        return send(fixture, ...messages);
      });
      await Promise.all(calls);
    }
    expect(heads(fixture)).toBeGreaterThan(10);

    const { log } = fixture.node;
    const consumeQueues = new MemoryConsumeQueueStore();
    const limits = { sendDedupWindowMs: 120_000, maxSendDedupEntries: 8192 };
    const recentSends = new RecentSends(limits, Buffer.from('01234567'));
    const follower = await openBrokerState({
      stateStore: new MemoryStateStore(),
      consumeQueues,
      log,
      recentSends,
      logger: silentLogger,
      onFatal: unexpectedFatal,
    });
    const applied = termList();
    const parsed = termList();
    follower.setTermSink(applied);
    for (const entry of log.entries) {
      follower.apply(entry, null);
      collectTerms(entry, parsed);
    }
    expect(applied.terms).toEqual(parsed.terms);

    const rebuilt = new RecentSends(limits, Buffer.from('01234567'));
    const history = new SendHistory(rebuilt, follower.tables);
    for (const entry of log.entries) history.take(entry);

    const { idSalt } = follower.tables.topics.get('T')!;
    const view = new StoredView();
    let count = 0;
    for (let queueId = 0; queueId < QUEUES; queueId++) {
      const slice = consumeQueues.read('T', queueId, 0, sent.length);
      for (let i = 0; i < slice.count; i++, count++) {
        const position = slice.positions[i]!;
        const sizeBytes = slice.sizesBytes[i]!;
        view.read(log.cachedRecord(position, sizeBytes)!, 0, sizeBytes);
        expect([view.queueId, view.queueOffset]).toEqual([queueId, i]);
        expect(slice.tagHashes[i]).toBe(view.tagHash());
        const id = view.bytes.toString('utf8', view.idStart, view.idEnd);
        const { high, low } = recentSends.hashOf(idSalt, id);
        for (const window of [recentSends, rebuilt])
          expect(window.places(high, low, fixture.clock.wallMs())).toEqual([position, sizeBytes]);
      }
    }
    expect(count).toBe(sent.length);
    expect(follower.probe.messagesApplied).toBe(count);
  });
});

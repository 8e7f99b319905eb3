import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  bodyMatchesDigest,
  decodeAckMessageResponse,
  decodeChangeInvisibleDurationResponse,
  decodeQueryAssignmentResponse,
  decodeQueryRouteResponse,
  decodeReceiveMessageResponse,
  decodeSendMessageResponse,
  decodeStatusResponse,
  encodeAckMessageRequest,
  encodeChangeInvisibleDurationRequest,
  encodeForwardToDeadLetterRequest,
  encodeHeartbeatRequest,
  encodeNotifyClientTerminationRequest,
  encodeQueryAssignmentRequest,
  encodeQueryRouteRequest,
  encodeSyncLiteSubscriptionRequest,
  liteAction,
  encodeReceiveMessageRequest,
  encodeSendMessageRequest,
  messageType,
  prepareStoredMessage,
  ReceiptHandles,
  statusCode,
  writeStoredMessage,
  type GroupRoute,
  type OutgoingMessage,
  type ReceiveMessageRequest,
} from '@raftmq/protocol';
import { type ResponseWatch } from '@raftmq/rpc';
import { type DeliveredMessage } from '../../messaging.js';
import { ackMessage } from './ack-message.js';
import { changeInvisibleDuration } from './change-invisible-duration.js';
import {
  callContext,
  callStream,
  callUnary,
  ApiFixture,
  FakeWriter,
} from '../../testing/api-fixture.js';
import { forwardMessageToDeadLetterQueue } from './forward-to-dead-letter-queue.js';
import { heartbeat } from './heartbeat.js';
import { notifyClientTermination } from './notify-client-termination.js';
import { queryAssignment } from './query-assignment.js';
import { queryRoute } from './query-route.js';
import { receiveMessage } from './receive-message.js';
import { syncLiteSubscription } from './sync-lite-subscription.js';
import { sendMessage } from './send-message.js';

const topic = { namespace: '', name: 'orders' };
const group = { namespace: '', name: 'workers' };
const noEndpoints = { scheme: 1, addresses: [] };

let api: ApiFixture;
beforeEach(async () => {
  api = await ApiFixture.start({ maxLiteSubscriptions: 3 });
  api.addTopic({ name: 'orders' });
});

function message(overrides: Partial<OutgoingMessage> = {}): OutgoingMessage {
  return {
    messageId: 'm1',
    body: Buffer.from('body'),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: 'h',
    gzip: false,
    messageType: messageType.NORMAL,
    deliveryTimestampMs: null,
    liteTopic: null,
    priority: null,
    ...overrides,
  };
}

describe('SendMessage', () => {
  const storedCount = (): number =>
    api.messaging.queues.maxOffset('orders', 0) + api.messaging.queues.maxOffset('orders', 1);
  const send = async (messages: readonly OutgoingMessage[], headers?: Record<string, string>) => {
    const method = sendMessage(api.services);
    const context = headers === undefined ? undefined : callContext(method.path, headers);
    return decodeSendMessageResponse(
      await callUnary(method, encodeSendMessageRequest(topic, messages), context),
    );
  };

  it('stores the messages and returns one entry each, with the client ids', async () => {
    const response = await send([message(), message({ messageId: 'm2' })]);
    expect(response.status.code).toBe(statusCode.OK);
    expect(
      response.entries.map(({ messageId, transactionId, offset }) => [
        messageId,
        transactionId,
        offset,
      ]),
    ).toEqual([
      ['m1', 'm1', 0],
      ['m2', 'm2', 1],
    ]);
    expect(api.services.probe.stored.keep(() => true)).toMatchObject([
      { topic: 'orders', messages: 2 },
    ]);
  });

  it('responds to a duplicate with the original offset, and does not count it again', async () => {
    api.addTopic({ name: 'orders', queues: 1 });
    await send([message({ messageId: 'm0' }), message()]);
    const places = ({ entries }: Awaited<ReturnType<typeof send>>) =>
      entries.map(({ status, messageId, transactionId, offset }) => [
        status.code,
        messageId,
        transactionId,
        offset,
      ]);
    const expected = [
      [statusCode.OK, 'm1', 'm1', 1],
      [statusCode.OK, 'm2', 'm2', 2],
    ];
    const response = await send([message(), message({ messageId: 'm2' })]);
    expect(response.status.code).toBe(statusCode.OK);
    expect(places(response)).toEqual(expected);
    expect(api.services.probe.stored.keep(() => true)).toMatchObject([
      { topic: 'orders', messages: 3 },
    ]);

    // In parts: each one has outcomes of its own.
    api.addTopic({ name: 'orders', type: 'FIFO', queues: 1 });
    const fifo = { messageType: messageType.FIFO };
    const parts = [
      message({ ...fifo, messageGroup: 'a', messageId: 'm3' }),
      message({ ...fifo, messageGroup: 'b', messageId: 'm4' }),
    ];
    await send(parts);
    expect(places(await send(parts)).map((place) => place.at(-1))).toEqual([3, 4]);
    expect(api.services.probe.stored.total).toBe(5);
  });

  it('requires a client id before any other check', async () => {
    const response = await send([message()], {});
    expect(response.status.code).toBe(statusCode.CLIENT_ID_REQUIRED);
    expect(storedCount()).toBe(0);
  });

  it.each([
    ['an empty body', message({ body: Buffer.alloc(0) }), statusCode.MESSAGE_BODY_EMPTY],
    ['a tag with a bar', message({ tag: 'a|b' }), statusCode.ILLEGAL_MESSAGE_TAG],
    [
      'a message of another type',
      message({ messageGroup: 'g', messageType: messageType.FIFO }),
      statusCode.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
    ],
  ])('refuses %s and stores nothing', async (_, bad, code) => {
    const response = await send([bad]);
    expect(response.status.code).toBe(code);
    expect(response.entries).toEqual([]);
    expect(storedCount()).toBe(0);
  });

  it('stores nothing that was forwarded to another broker group', async () => {
    const forwarded = { 'x-mq-client-id': 'c', 'x-raftmq-forwarded': '1' };
    const { status } = await send([message()], { ...forwarded, 'x-raftmq-group': 'broker-b' });
    expect(status.code).toBe(statusCode.HA_NOT_AVAILABLE);
    expect(status.message).toContain('a request for broker group broker-b came to broker-a');
    expect(storedCount()).toBe(0);
    // The header is optional.
    expect((await send([message()], forwarded)).status.code).toBe(statusCode.OK);
  });

  it('names the topic and the remedy when it is unknown', async () => {
    await api.messaging.metadata.deleteTopic('orders');
    const { status } = await send([message()]);
    expect(status.code).toBe(statusCode.TOPIC_NOT_FOUND);
    expect(status.message).toMatch(
      /^CODE: 17  DESC: No topic route info in name server for the topic: orders/,
    );
    expect(status.message).toContain('raftmq topic create orders');
  });

  it('creates an unknown topic with the type of the message, if configured to', async () => {
    api = await ApiFixture.start({ autoCreateTopic: true });
    const response = await send([message({ messageGroup: 'g', messageType: messageType.FIFO })]);
    expect(response.status.code).toBe(statusCode.OK);
    expect(api.messaging.metadata.topic('orders')).toEqual({
      name: 'orders',
      type: 'FIFO',
      queues: 8,
      permission: 6,
    });
  });

  it('stores transactional messages separately, and atomically per call', async () => {
    api.addTopic({ name: 'orders', type: 'MIXED' });
    const half = message({ messageType: messageType.TRANSACTION, transactionRecoveryMs: 9_000 });
    const response = await send([half]);
    const transactionId = expect.stringMatching(/^m1~/);
    expect(response.entries).toMatchObject([{ messageId: 'm1', transactionId, offset: 1 }]);
    expect(await api.messaging.transactions.find('m1')).toMatchObject([
      { topic: 'orders', clientId: 'c1', nextCheckAtMs: api.clock.wallMs() + 9_000 },
    ]);
    const mixed = await send([half, message({ messageId: 'm2' })]);
    expect(mixed.status.code).toBe(statusCode.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE);
    expect(storedCount()).toBe(0);
    expect(api.services.probe.traffic.sent.messages).toBe(0);
  });

  it('refuses a topic that is closed for writing, and everything while the disk is full', async () => {
    api.addTopic({ name: 'orders', permission: 4 });
    expect((await send([message()])).status.code).toBe(statusCode.FORBIDDEN);
    api.disk.refusal = new MqError('DISK_FULL', 'the disk of /data is 91 % full');
    const { status } = await send([message()]);
    expect(status).toEqual({
      code: statusCode.TOO_MANY_REQUESTS,
      message: expect.stringMatching(/^a disk of the broker group is full/),
    });
  });

  it('reserves memory for a send until it succeeds or fails', async () => {
    api.addTopic({ name: 'orders' });
    const both = [send([message()])];
    api.store.node.refuse = 'overloaded';
    both.push(send([message({ messageId: 'm2' })]));
    expect(api.sendBytes).toBeGreaterThan(0);
    const codes = (await Promise.all(both)).map(({ status }) => status.code);
    expect(codes).toEqual([statusCode.OK, statusCode.TOO_MANY_REQUESTS]);
    expect(api.sendBytes).toBe(0);
    api.sendBytesMax = 10;
    const { status } = await send([message()]);
    expect(status).toEqual({ code: statusCode.TOO_MANY_REQUESTS, message: 'no room' });
    expect(api.sendBytes).toBe(0);
  });

  it('stores each message group separately, with its own outcome', async () => {
    api.addTopic({ name: 'orders', type: 'FIFO' });
    const fifo = (messageId: string, messageGroup: string) =>
      message({ messageId, messageGroup, messageType: messageType.FIFO });
    const { node } = api.store;
    const propose = node.propose.bind(node);
    jest.spyOn(node, 'propose').mockImplementationOnce((proposal) => {
      propose(proposal);
      node.refuse = 'overloaded';
    });
    const response = await send([fifo('a1', 'a'), fifo('b1', 'b'), fifo('a2', 'a')]);
    expect(storedCount()).toBe(2);
    expect(response.status.code).toBe(statusCode.MULTIPLE_RESULTS);
    expect(response.entries.map(({ status, offset }) => [status.code, offset])).toEqual([
      [statusCode.OK, 0],
      [statusCode.TOO_MANY_REQUESTS, 0],
      [statusCode.OK, 1],
    ]);
  });

  it('reports an unexpected failure as an internal error without its text, and counts it', async () => {
    jest.spyOn(api.messaging.sends, 'sendPlain').mockReturnValue(false);
    jest
      .spyOn(api.messaging.sends, 'send')
      .mockRejectedValue(new TypeError('secret of the inside'));
    const { status } = await send([message()]);
    expect(status.code).toBe(statusCode.INTERNAL_SERVER_ERROR);
    expect(status.message).not.toContain('secret');
    expect(api.services.probe.unexpectedErrors).toBe(1);
    expect(
      api.services.probe.method('SendMessage').byCode.get(statusCode.INTERNAL_SERVER_ERROR),
    ).toBe(1);
  });

  it('rejects a malformed request', async () => {
    const response = decodeStatusResponse(
      await callUnary(sendMessage(api.services), Buffer.from([0x0a, 0xff, 0xff])),
    );
    expect(response.code).toBe(statusCode.BAD_REQUEST);
  });

  it('replaces codes that make the Rust SDK panic', async () => {
    const { status } = await send([message({ body: Buffer.alloc(0) })], {
      'x-mq-client-id': 'c',
      'x-mq-language': 'RUST',
    });
    expect(status.code).toBe(statusCode.BAD_REQUEST);
  });
});

describe('ReceiveMessage', () => {
  let receiveHere: jest.SpiedFunction<typeof api.messaging.consumers.receive>;
  let change: jest.SpiedFunction<typeof api.messaging.receipts.changeInvisible>;
  const received = () => receiveHere.mock.calls.map(([request]) => request);
  const changes = () =>
    change.mock.calls.map(([, , target, invisibleMs, suspend]) => ({
      target,
      invisibleMs,
      suspend,
    }));
  beforeEach(() => {
    receiveHere = jest.spyOn(api.messaging.consumers, 'receive').mockResolvedValue([]);
    change = jest.spyOn(api.messaging.receipts, 'changeInvisible').mockResolvedValue('');
  });

  const receiveRequest: ReceiveMessageRequest = {
    group,
    topic,
    brokerName: 'broker-a',
    queueId: 0,
    filterType: 1,
    filterExpression: '*',
    batchSize: 8,
    invisibleMs: 10_000,
    autoRenew: false,
    longPollingMs: 1_000,
    attemptId: null,
  };
  const receive = async (
    overrides: Partial<ReceiveMessageRequest> = {},
    deadlineMs: number | null = null,
    writer = new FakeWriter(),
    language = 'JAVA',
    signal?: AbortSignal,
  ) => {
    const method = receiveMessage(api.services);
    const headers = { 'x-mq-client-id': 'c1', 'x-mq-language': language };
    const context = callContext(method.path, headers, deadlineMs, signal);
    const parts = await callStream(
      method,
      encodeReceiveMessageRequest({ ...receiveRequest, ...overrides }),
      context,
      writer,
    );
    return parts.map((part) => decodeReceiveMessageResponse(part));
  };

  function delivered(messageId: string): DeliveredMessage {
    const prepared = prepareStoredMessage(
      {
        messageId,
        body: Buffer.from('payload'),
        tag: 'a',
        keys: [],
        userProperties: [],
        messageGroup: null,
        traceContext: null,
        bornTimestampMs: 1,
        bornHost: 'h',
        gzip: false,
      },
      'orders',
    );
    const record = Buffer.alloc(prepared.sizeBytes);
    writeStoredMessage(record, 0, prepared, {
      queueId: 1,
      queueOffset: 3,
      physicalOffset: 9,
      storeTimestampMs: 5,
    });
    return {
      record,
      receiptHandle: `handle-${messageId}`,
      deliveryAttempt: 2,
      invisibleMs: 10_000,
    };
  }

  it('writes status, messages and delivery timestamp, in this order', async () => {
    receiveHere.mockResolvedValue([delivered('m1'), delivered('m2')]);
    const parts = await receive();
    expect(
      parts.map((part) => [
        part.status?.code,
        part.message?.messageId,
        part.deliveryTimestampMs !== null,
      ]),
    ).toEqual([
      [statusCode.OK, undefined, false],
      [undefined, 'm1', false],
      [undefined, 'm2', false],
      [undefined, undefined, true],
    ]);
    expect(parts[1]?.message).toMatchObject({
      receiptHandle: 'handle-m1',
      deliveryAttempt: 2,
      queueId: 1,
      queueOffset: 3,
      tag: 'a',
    });
    expect(api.services.probe.traffic.received.messages).toBe(2);
  });

  it('passes on an SQL filter', async () => {
    await receive({ filterType: 2, filterExpression: ' a > 5 ' });
    expect(received()[0]?.filter.sql?.expression).toBe('a > 5');
  });

  it('sends each client the cheapest digest that it can verify', async () => {
    const types: number[] = [];
    for (const language of ['JAVA', 'HTTP', 'RAFTMQ_NODE']) {
      receiveHere.mockResolvedValue([delivered('m1')]);
      const parts = await receive({}, null, new FakeWriter(), language);
      const { body, bodyDigest } = parts[1]!.message!;
      expect(bodyMatchesDigest(body, bodyDigest!)).toBe(true);
      types.push(bodyDigest!.type);
    }
    expect(types).toEqual([1, 2, 100]);
  });

  it('returns MESSAGE_NOT_FOUND and a timestamp when there is no message', async () => {
    const parts = await receive();
    expect(parts.map((part) => part.status?.code)).toEqual([
      statusCode.MESSAGE_NOT_FOUND,
      undefined,
    ]);
    expect(parts[1]?.deliveryTimestampMs).toBe(api.clock.wallMs());
  });

  it.each([
    ['9999 ms', { invisibleMs: 9_999 }, statusCode.ILLEGAL_INVISIBLE_TIME],
    ['no duration', { invisibleMs: null }, statusCode.ILLEGAL_INVISIBLE_TIME],
    ['more than 12 h', { invisibleMs: 43_200_001 }, statusCode.ILLEGAL_INVISIBLE_TIME],
    [
      'a bad SQL filter',
      { filterType: 2, filterExpression: 'a > > 1' },
      statusCode.ILLEGAL_FILTER_EXPRESSION,
    ],
    ['an unknown kind of filter', { filterType: 9 }, statusCode.ILLEGAL_FILTER_EXPRESSION],
    [
      'an illegal group',
      { group: { namespace: '', name: 'a/b' } },
      statusCode.ILLEGAL_CONSUMER_GROUP,
    ],
    ['an illegal topic', { topic: { namespace: '', name: '../../etc' } }, statusCode.ILLEGAL_TOPIC],
    ['an unknown topic', { topic: { namespace: '', name: 'other' } }, statusCode.TOPIC_NOT_FOUND],
  ])('refuses %s with a status and a time', async (_, overrides, code) => {
    receiveHere.mockRestore();
    const parts = await receive(overrides);
    expect(parts.map((part) => part.status?.code)).toEqual([code, undefined]);
    expect(parts[1]?.deliveryTimestampMs).not.toBeNull();
    expect(api.messaging.metadata.group('workers')).toBeNull();
  });

  it('ignores queue ids, clamps batch and polling time, and takes 60 s with auto-renew', async () => {
    await receive({
      queueId: 77,
      batchSize: 0,
      longPollingMs: 90_000,
      autoRenew: true,
      invisibleMs: null,
      filterExpression: 'a || b',
    });
    await receive({ batchSize: 1_000, invisibleMs: 10_000, longPollingMs: null });
    expect(received()).toMatchObject([
      {
        queueId: null,
        batchSize: 1,
        pollingMs: 20_000,
        invisibleMs: 60_000,
        autoRenew: true,
        filter: { key: 'TAG a || b' },
        clientId: 'c1',
      },
      { batchSize: 32, pollingMs: 20_000, invisibleMs: 10_000, filter: ALL_MESSAGES },
    ]);
  });

  it('ends the poll before the deadline of the call, and at once when it is short', async () => {
    await receive({ longPollingMs: 20_000 }, api.clock.wallMs() + 5_000);
    await receive({ longPollingMs: 20_000 }, api.clock.wallMs() + 100);
    expect(received().map((request) => request.pollingMs)).toEqual([4_700, 0]);
  });

  it('reserves more time for the response if the request names no polling time', async () => {
    await receive({ longPollingMs: null }, api.clock.wallMs() + 10_000);
    await receive({ longPollingMs: null }, api.clock.wallMs() + 2_000);
    expect(received().map((request) => request.pollingMs)).toEqual([8_500, 1_000]);
  });

  it('releases messages not written to a closed connection, without counting an attempt', async () => {
    receiveHere.mockResolvedValue([delivered('m1'), delivered('m2'), delivered('m3')]);
    const writer = new FakeWriter();
    writer.closeAfter = 2;
    await receive({ attemptId: 'a' }, null, writer);
    expect(changes()).toEqual(
      ['m2', 'm3'].map((messageId) => ({
        target: { messageId: '', receiptHandle: `handle-${messageId}` },
        invisibleMs: 0,
        suspend: true,
      })),
    );
  });

  it('releases a buffered response when its client cancels, and counts it', async () => {
    const caller = new AbortController();
    const deliver = async (attemptId: string | null): Promise<void> => {
      receiveHere.mockResolvedValue([delivered('m1'), delivered('m2')]);
      await receive({ attemptId }, null, new FakeWriter(), 'JAVA', caller.signal);
    };
    await deliver(null);
    await deliver('asked for again');
    expect(changes()).toEqual([]);
    caller.abort();
    expect(changes()).toEqual(
      ['m1', 'm2'].map((messageId) => ({
        target: { messageId: '', receiptHandle: `handle-${messageId}` },
        invisibleMs: 1_000,
        suspend: false,
      })),
    );
  });

  it.each([
    ['cut off', 'GO', 0, 0, 1_000],
    ['broken', 'GO', 0, 0, 60_000],
    ['broken', 'GO', 20_000, 0, 40_000],
    ['broken', 'RUST', 80_000, 0, 1_000],
    ['hung up', 'GO', 0, 0, null],
    // These SDKs repeat the call, unless their assignment has changed.
    ['cut off', 'JAVA', 0, 59_000, null],
    ['broken', 'JAVA', 0, 59_000, null],
    ['cut off', 'JAVA', 0, 60_000, 1_000],
    ['broken', 'PYTHON', 20_000, 40_000, 1_000],
    ['hung up', 'JAVA', 0, 60_000, null],
  ] as const)(
    'whether the messages of a push consumer are released: %s, %s, after %i + %i ms',
    async (...row) => {
      const [loss, language, afterMs, waitMs, invisibleMs] = row;
      receiveHere.mockResolvedValue([delivered('m1')]);
      let watch: ResponseWatch = () => undefined;
      const method = receiveMessage(api.services);
      const headers = { 'x-mq-client-id': 'c1', 'x-mq-language': language };
      const context = callContext(method.path, headers);
      await callStream(
        method,
        encodeReceiveMessageRequest({ ...receiveRequest, autoRenew: true, attemptId: 'a' }),
        { ...context, watchResponse: (registered) => (watch = registered) },
      );
      await api.clock.advance(afterMs);
      watch(loss);
      await api.clock.advance(waitMs);
      expect(changes().map((change) => change.invisibleMs)).toEqual(
        invisibleMs === null ? [] : [invisibleMs],
      );
    },
  );

  it('ends polls empty while the process stops', async () => {
    api.follow(null);
    api.draining = true;
    api.services.forwarder.drain();
    expect((await receive()).map((part) => part.status?.code)).toEqual([
      statusCode.MESSAGE_NOT_FOUND,
      undefined,
    ]);
  });

  it('does not report an unknown outcome as empty during shutdown', async () => {
    api.draining = true;
    receiveHere.mockRejectedValue(new MqError('REQUEST_TIMEOUT'));
    expect((await receive()).map((part) => part.status?.code)).toEqual([
      statusCode.PROXY_TIMEOUT,
      undefined,
    ]);
  });
});

describe('acknowledging', () => {
  let ackHere: jest.SpiedFunction<typeof api.messaging.receipts.ack>;
  beforeEach(() => {
    ackHere = jest.spyOn(api.messaging.receipts, 'ack').mockResolvedValue([null]);
  });
  const entry = (receiptHandle: string) => ({
    messageId: `id-${receiptHandle}`,
    receiptHandle,
    liteTopic: null,
  });

  it('returns a status per entry in order, and a common status', async () => {
    ackHere.mockResolvedValue([null, new MqError('INVALID_RECEIPT_HANDLE')]);
    const response = decodeAckMessageResponse(
      await callUnary(
        ackMessage(api.services),
        encodeAckMessageRequest({ group, topic, entries: [entry('h1'), entry('h2')] }),
      ),
    );
    expect(response.status.code).toBe(statusCode.MULTIPLE_RESULTS);
    expect(
      response.entries.map(({ receiptHandle, status }) => [receiptHandle, status.code]),
    ).toEqual([
      ['h1', statusCode.OK],
      ['h2', statusCode.INVALID_RECEIPT_HANDLE],
    ]);
  });

  it('responds to one entry with its outcome, also after a change of leader', async () => {
    const handle = new ReceiptHandles(Buffer.alloc(32), 'broker-a')
      .lease('g', 't', 0, 1)
      .handle(0, 1);
    const entries = [{ messageId: 'id', receiptHandle: handle, liteTopic: null }];
    const ack = async (to = topic) =>
      decodeAckMessageResponse(
        await callUnary(
          ackMessage(api.services),
          encodeAckMessageRequest({ group, topic: to, entries }),
        ),
      );
    const outcome = (code: number) => ({
      status: { code },
      entries: [{ messageId: 'id', receiptHandle: handle, status: { code } }],
    });
    expect(await ack()).toMatchObject(outcome(statusCode.OK));
    ackHere.mockRejectedValueOnce(new MqError('HA_NOT_AVAILABLE'));
    expect(await ack()).toMatchObject(outcome(statusCode.OK));
    ackHere.mockRejectedValueOnce(new MqError('REQUEST_TIMEOUT'));
    expect((await ack()).status.code).toBe(statusCode.PROXY_TIMEOUT);
    expect((await ack({ namespace: '', name: 'other' })).status.code).toBe(
      statusCode.TOPIC_NOT_FOUND,
    );
    ackHere.mockResolvedValue([new MqError('INVALID_RECEIPT_HANDLE')]);
    expect(await ack()).toMatchObject(outcome(statusCode.INVALID_RECEIPT_HANDLE));
  });

  it('refuses a request without entries, and a topic that is not there', async () => {
    const ack = async (name: string, entries: ReturnType<typeof entry>[]) =>
      decodeAckMessageResponse(
        await callUnary(
          ackMessage(api.services),
          encodeAckMessageRequest({ group, topic: { namespace: '', name }, entries }),
        ),
      ).status.code;
    expect(await ack('orders', [])).toBe(statusCode.BAD_REQUEST);
    expect(await ack('other', [entry('h')])).toBe(statusCode.TOPIC_NOT_FOUND);
  });

  it('changes the invisible time and gives the new handle; 0 is now, beyond 12 h is refused', async () => {
    const changeHere = jest
      .spyOn(api.messaging.receipts, 'changeInvisible')
      .mockResolvedValue("h'");
    const change = async (invisibleMs: number) =>
      decodeChangeInvisibleDurationResponse(
        await callUnary(
          changeInvisibleDuration(api.services),
          encodeChangeInvisibleDurationRequest({
            group,
            topic,
            receiptHandle: 'h',
            invisibleMs,
            messageId: 'm',
            liteTopic: null,
            suspend: true,
          }),
        ),
      );
    expect(await change(0)).toMatchObject({ status: { code: statusCode.OK }, receiptHandle: "h'" });
    expect(changeHere.mock.calls[0]!.slice(3)).toEqual([0, true]);
    expect((await change(43_200_001)).status.code).toBe(statusCode.ILLEGAL_INVISIBLE_TIME);
    expect((await change(-1)).status.code).toBe(statusCode.ILLEGAL_INVISIBLE_TIME);
  });

  it('moves a message to the dead-letter queue', async () => {
    const forward = jest
      .spyOn(api.messaging.receipts, 'forwardToDeadLetterQueue')
      .mockResolvedValue();
    const request = encodeForwardToDeadLetterRequest({
      group,
      topic,
      receiptHandle: 'h',
      messageId: 'm',
      deliveryAttempt: 1,
      maxDeliveryAttempts: 2,
      liteTopic: null,
    });
    const response = decodeStatusResponse(
      await callUnary(forwardMessageToDeadLetterQueue(api.services), request),
    );
    expect(response.code).toBe(statusCode.OK);
    expect(forward.mock.calls.map((call) => call[2])).toEqual([
      { messageId: 'm', receiptHandle: 'h' },
    ]);
  });
});

describe('lite subscriptions', () => {
  const sync = async (liteTopics: readonly string[]): Promise<number> => {
    const bytes = encodeSyncLiteSubscriptionRequest({
      action: liteAction.COMPLETE_ADD,
      topic: { namespace: '', name: 'sessions' },
      group: { namespace: '', name: 'workers' },
      liteTopics,
      version: 0,
      start: { kind: 'max' },
    });
    return decodeStatusResponse(await callUnary(syncLiteSubscription(api.services), bytes)).code;
  };

  it('reach the leader after names and quota are checked', async () => {
    const syncHere = jest.spyOn(api.messaging.consumers, 'syncLiteSubscription');
    expect(await sync(['a'])).toBe(statusCode.TOPIC_NOT_FOUND);
    api.addTopic({ name: 'sessions' });
    expect(await sync(['a'])).toBe(statusCode.BAD_REQUEST);
    api.addTopic({ name: 'sessions', type: 'LITE' });
    expect(await sync(['a', ' '])).toBe(statusCode.ILLEGAL_LITE_TOPIC);
    expect(await sync(['a', 'b', 'c', 'd'])).toBe(statusCode.LITE_SUBSCRIPTION_QUOTA_EXCEEDED);
    expect(syncHere.mock.calls.flat()).toEqual([]);
    expect(await sync(['a', 'b'])).toBe(statusCode.OK);
    expect(syncHere.mock.calls.flat()).toMatchObject([
      { topic: 'sessions', group: 'workers', names: ['a', 'b'], start: { kind: 'max' } },
    ]);
  });

  it('reach the leader through a follower that has not applied the topic yet', async () => {
    api.follow(1);
    api.services.forwarder.unary = (_call, _request, _group, atLeader) => {
      api.lead();
      api.addTopic({ name: 'sessions', type: 'LITE' });
      return atLeader();
    };
    expect(await sync(['a'])).toBe(statusCode.OK);
  });
});

describe('routes', () => {
  const route = async (name: string) =>
    decodeQueryRouteResponse(
      await callUnary(
        queryRoute(api.services),
        encodeQueryRouteRequest({ namespace: '', name }, noEndpoints),
      ),
    );

  it('lists the queues of a topic', async () => {
    expect(
      (await route('orders')).queues.map(({ queueId, brokerName }) => [queueId, brokerName]),
    ).toEqual([
      [0, 'broker-a'],
      [1, 'broker-a'],
    ]);
  });

  it('refuses unknown and illegal topics, and creates none by itself', async () => {
    expect((await route('other')).status.code).toBe(statusCode.TOPIC_NOT_FOUND);
    expect((await route('__proto__')).status.code).toBe(statusCode.TOPIC_NOT_FOUND);
    expect((await route('a b')).status.code).toBe(statusCode.ILLEGAL_TOPIC);
    expect((await route('TBW102')).status.code).toBe(statusCode.ILLEGAL_TOPIC);
    expect(api.store.state.tables.topics.size).toBe(1);
  });

  it('creates a topic on demand at all broker groups, but never one that belongs to a group', async () => {
    const spread: string[] = [];
    const replicas = [{ nodeId: 4, grpcAddress: '10.0.1.4:8081' }];
    api = await ApiFixture.start({
      autoCreateTopic: true,
      lookup: async () => [],
    });
    api.services.topicSpread.create = async ({ name, type, queues, permission }) => {
      expect(api.messaging.metadata.topic(name)).toBeNull();
      spread.push(name);
      const topic = { name, type, readQueues: queues, writeQueues: queues, permission };
      return [{ brokerGroup: 'broker-b', leaderId: 4, replicas, topic } as unknown as GroupRoute];
    };
    const { queues } = await route('fresh');
    const groups = queues.map(({ brokerName }) => brokerName);
    expect([new Set(groups), groups.length]).toEqual([new Set(['broker-a', 'broker-b']), 16]);
    expect((await route('%DLQ%workers')).status.code).toBe(statusCode.TOPIC_NOT_FOUND);
    expect(spread).toEqual(['fresh']);
  });

  it('asks the leader about a topic that NameServers know sooner than this follower', async () => {
    const fresh = { name: 'fresh', type: 'NORMAL', readQueues: 1, writeQueues: 1, permission: 6 };
    const replicas = [{ nodeId: 0, grpcAddress: '10.1.0.0:80' }];
    api = await ApiFixture.start({
      lookup: () =>
        Promise.resolve([{ brokerGroup: 'broker-b', leaderId: 0, replicas, topic: fresh }]),
    });
    api.follow(1);
    api.services.forwarder.unary = (_call, _request, _group, atLeader) => {
      api.addTopic({ name: 'fresh', queues: 1 });
      return atLeader();
    };
    const { queues } = await route('fresh');
    expect(queues.map(({ brokerName }) => brokerName)).toEqual(['broker-a', 'broker-b']);
  });

  it('resolves the namespace of the header, and echoes the spelling of the client', async () => {
    api.addTopic({ name: 'ns%orders' });
    const method = queryRoute(api.services);
    const context = callContext(method.path, { 'x-mq-client-id': 'c', 'x-mq-namespace': 'ns' });
    const response = decodeQueryRouteResponse(
      await callUnary(method, encodeQueryRouteRequest(topic, noEndpoints), context),
    );
    expect(response.status.code).toBe(statusCode.OK);
    expect(response.queues[0]?.topic).toEqual(topic);
  });

  it('assigns by the flag of the group, and never an empty list', async () => {
    const assign = async () =>
      decodeQueryAssignmentResponse(
        await callUnary(
          queryAssignment(api.services),
          encodeQueryAssignmentRequest({ topic, group, endpoints: noEndpoints }),
        ),
      );
    expect((await assign()).queues.map((queue) => queue.queueId)).toEqual([-1]);
    await api.messaging.metadata.putGroup({ name: 'workers', fifo: true, maxAttempts: 17 });
    expect((await assign()).queues.map((queue) => queue.queueId)).toEqual([0, 1]);
    api.addTopic({ name: 'orders', permission: 2 });
    expect(await assign()).toMatchObject({ status: { code: statusCode.FORBIDDEN }, queues: [] });
  });
});

describe('clients', () => {
  const sendHeartbeat = async (clientType: number, of: typeof group | null) =>
    decodeStatusResponse(
      await callUnary(
        heartbeat(api.services, () => undefined),
        encodeHeartbeatRequest({ clientType, group: of }),
      ),
    ).code;

  it('registers a client from a heartbeat, and reports it as alive', async () => {
    expect(await sendHeartbeat(2, group)).toBe(statusCode.OK);
    expect(api.services.registry.grpc.describe('c1')).toEqual({
      clientType: 2,
      group: 'workers',
      topics: [],
    });
    expect(api.messaging.consumerTable.groupsOf('c1')).toEqual(['workers']);
  });

  it('falls back to the known client type, and refuses if there is none', async () => {
    expect(await sendHeartbeat(0, null)).toBe(statusCode.UNRECOGNIZED_CLIENT_TYPE);
    expect(await sendHeartbeat(9, null)).toBe(statusCode.UNRECOGNIZED_CLIENT_TYPE);
    api.services.registry.grpc.seen('c1', { clientType: 1 });
    expect(await sendHeartbeat(0, null)).toBe(statusCode.OK);
    expect(api.messaging.consumerTable.size).toBe(0);
  });

  it('unregisters a client once', async () => {
    await sendHeartbeat(2, group);
    const bye = async () =>
      decodeStatusResponse(
        await callUnary(
          notifyClientTermination(api.services),
          encodeNotifyClientTerminationRequest(null),
        ),
      ).code;
    expect(await bye()).toBe(statusCode.OK);
    expect(api.messaging.consumerTable.groupsOf('c1')).toEqual([]);
    expect(await bye()).toBe(statusCode.UNRECOGNIZED_CLIENT_TYPE);
  });
});

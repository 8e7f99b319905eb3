import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MqError } from '@raftmq/base';
import {
  decodeRecallMessageResponse,
  decodeSendMessageResponse,
  encodeRecallMessageRequest,
  encodeSendMessageRequest,
  messageType,
  RecallHandles,
  statusCode,
  type OutgoingMessage,
  type RecallResponse,
  type SendResponse,
} from '@raftmq/protocol';
import { callUnary, ApiFixture } from '../../testing/api-fixture.js';
import { recallMessage } from './recall-message.js';
import { sendMessage } from './send-message.js';

const DAY_MS = 86_400_000;
const topic = { namespace: '', name: 'later' };

let api: ApiFixture;
beforeEach(async () => {
  api = await ApiFixture.start({ maxTimerDelayMs: 40 * DAY_MS });
  api.addTopic({ name: 'later', type: 'DELAY' });
});

function message(messageId: string, overrides: Partial<OutgoingMessage> = {}): OutgoingMessage {
  return {
    messageId,
    body: Buffer.from('body'),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: api.clock.wallMs(),
    bornHost: 'host',
    gzip: false,
    messageType: messageType.DELAY,
    deliveryTimestampMs: api.clock.wallMs() + 1_000,
    liteTopic: null,
    priority: null,
    ...overrides,
  };
}

async function send(messages: readonly OutgoingMessage[]): Promise<SendResponse> {
  const request = encodeSendMessageRequest(topic, messages);
  return decodeSendMessageResponse(await callUnary(sendMessage(api.services), request));
}

async function recall(recallHandle: string, name = 'later'): Promise<RecallResponse> {
  const request = encodeRecallMessageRequest({ topic: { namespace: '', name }, recallHandle });
  return decodeRecallMessageResponse(await callUnary(recallMessage(api.services), request));
}

const pending = (): number => api.store.state.tables.timers.pending;

describe('SendMessage with a delivery time', () => {
  it('gives a recall handle for each message', async () => {
    const { status, entries } = await send([message('a'), message('b')]);
    expect(status.code).toBe(statusCode.OK);
    expect(entries).toEqual(
      ['a', 'b'].map((messageId) => ({
        status: { code: statusCode.OK, message: expect.any(String) },
        messageId,
        transactionId: messageId,
        offset: 0,
        recallHandle: expect.stringMatching(/./),
      })),
    );
    expect((await recall(entries[1]!.recallHandle)).messageId).toBe('b');
    expect(pending()).toBe(1);
  });

  it('keeps the order of the entries when only some messages are delayed', async () => {
    api.addTopic({ name: 'later', type: 'MIXED' });
    const plain = { deliveryTimestampMs: null, messageType: messageType.NORMAL };
    const { entries } = await send([message('a', plain), message('b'), message('c', plain)]);
    expect(entries.map((entry) => [entry.messageId, entry.offset, entry.recallHandle])).toEqual([
      ['a', 0, ''],
      ['b', 0, expect.stringMatching(/./)],
      ['c', 1, ''],
    ]);
  });

  it('refuses a time that is too far ahead, with the limit in the text', async () => {
    const deliveryTimestampMs = api.clock.wallMs() + 40 * DAY_MS + 1;
    const { status } = await send([message('a', { deliveryTimestampMs })]);
    expect(status.code).toBe(statusCode.ILLEGAL_DELIVERY_TIME);
    expect(status.message).toContain('40 days');
  });

  it('reports that too many delayed messages are pending', async () => {
    const refusal = new MqError('TOO_MANY_REQUESTS', 'too many wait');
    jest.spyOn(api.messaging.timers, 'send').mockRejectedValue(refusal);
    expect((await send([message('a')])).status.code).toBe(statusCode.TOO_MANY_REQUESTS);
  });

  it('refuses it for a topic of another type', async () => {
    api.addTopic({ name: 'later', type: 'NORMAL' });
    const { status } = await send([message('a')]);
    expect(status.code).toBe(statusCode.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE);
  });

  it('creates a topic for delayed messages, if configured to', async () => {
    api = await ApiFixture.start({ autoCreateTopic: true });
    await send([message('a')]);
    expect(api.messaging.metadata.topic('later')?.type).toBe('DELAY');
  });
});

describe('RecallMessage', () => {
  it('responds with the message id', async () => {
    const { entries } = await send([message('a')]);
    const response = await recall(entries[0]!.recallHandle);
    expect(response.status.code).toBe(statusCode.OK);
    expect(response.messageId).toBe('a');
    expect(pending()).toBe(0);
  });

  it('rejects invalid handles', async () => {
    const { status } = await recall('garbage');
    expect(status.code).toBe(statusCode.INTERNAL_SERVER_ERROR);
    expect(status.message).toContain('recall handle is invalid');
    expect(api.services.probe.unexpectedErrors).toBe(0);
  });

  it('requires a topic that accepts delayed messages', async () => {
    api.addTopic({ name: 'plain', type: 'NORMAL' });
    api.addTopic({ name: 'mixed', type: 'MIXED' });
    expect((await recall('h', 'plain')).status.code).toBe(
      statusCode.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
    );
    jest.spyOn(api.messaging.timers, 'recall').mockResolvedValue('a');
    expect((await recall('h', 'mixed')).status.code).toBe(statusCode.OK);
    expect((await recall('h', 'nowhere')).status.code).toBe(statusCode.TOPIC_NOT_FOUND);
  });

  it('goes to the leader, and to the group that the handle names', async () => {
    const calls: string[] = [];
    api = await ApiFixture.start({
      replicas: [
        { nodeId: 0, host: '10.0.0.1', port: 8081 },
        { nodeId: 1, host: '10.0.0.2', port: 8081 },
      ],
      channel: (address) => {
        calls.push(address);
        throw new Error('no connection in this test');
      },
      forwardHoldMs: 0,
    });
    api.addTopic({ name: 'later', type: 'DELAY' });
    api.follow(1);
    const recallHere = jest.spyOn(api.messaging.timers, 'recall');
    const handles = new RecallHandles(Buffer.alloc(32), 'broker-a');
    await recall(handles.make('later', { dueMs: 5, timerId: 1, messageId: 'm' }));
    expect(calls).toEqual(['10.0.0.2:8081']);
    expect(recallHere).not.toHaveBeenCalled();
  });
});

import { describe, expect, test } from '@jest/globals';
import { createPrng, crc32, type Prng } from '@raftmq/base';
import { protocolLimits, type SendLimits } from '../model/limits.js';
import { digestType } from '../model/message.js';
import { TTL_PROPERTY } from '../model/message-ttl.js';
import { messageType } from '../model/topic.js';
import { deadLetterProperty, propertyName, reservedPropertyNames } from '../stored/properties.js';
import { parseStoredHost } from '../stored/stored-host.js';
import { prepareStoredMessage, writeStoredMessage } from '../stored/stored-message.js';
import { readPlainSend } from './plain-send.js';
import { encodeSendMessageRequest, type OutgoingMessage } from './send-encode.js';
import { decodeSendMessageRequest } from './send-request.js';
import { encodeSendOkResponse } from './send-response.js';
import { validateSendContent } from './validate-send.js';
import { checkedOutput } from '../testing/checked-output.js';

const TOPIC = { namespace: '', name: 'orders' };
const HOSTS = ['10.0.0.1:10911', '[::1]:10911'].map(parseStoredHost);
const SPECIAL_NAMES = [
  ...reservedPropertyNames,
  ...Object.values(propertyName),
  ...Object.values(deadLetterProperty),
  TTL_PROPERTY,
];
const UNUSUAL_TEXTS = ['', ' ', ' a', 'a b', 'a|b', 'a\x01b', 'ü', '10.0.0.2:7', '10.0.0.2'];

const usual: OutgoingMessage = {
  messageId: '01AB',
  body: Buffer.from('body'),
  tag: 'TagA',
  keys: ['key'],
  userProperties: ['color', 'red'],
  messageGroup: null,
  traceContext: null,
  bornTimestampMs: 1_700_000_000_123,
  bornHost: 'host',
  gzip: false,
  messageType: messageType.NORMAL,
  deliveryTimestampMs: null,
  liteTopic: null,
  priority: null,
};

function randomMessage(random: Prng): OutgoingMessage {
  const rarely = <T>(rare: T, common: T): T => (random.withProbability(0.015) ? rare : common);
  const text = (): string =>
    rarely(random.pick(UNUSUAL_TEXTS), 'x'.repeat(rarely(200, 1)) + random.integer(0, 999));
  const list = (item: () => string[]): string[] =>
    Array.from({ length: rarely(40, random.integer(0, 2)) }, item).flat();
  return {
    messageId: text(),
    body: Buffer.alloc(rarely(0, random.integer(1, 700)), text() || 'b'),
    tag: random.withProbability(0.3) ? null : text(),
    keys: list(() => [text()]),
    userProperties: list(() => [
      rarely(random.pick(SPECIAL_NAMES), rarely('same', text())),
      text(),
    ]),
    messageGroup: rarely<string | null>(text(), null),
    traceContext: random.withProbability(0.7) ? null : text(),
    bornTimestampMs: rarely(random.integer(-5, 5), random.integer(0, 2 ** 42)),
    bornHost: text(),
    gzip: rarely(true, false),
    messageType: rarely(random.pick(Object.values(messageType)), messageType.NORMAL),
    deliveryTimestampMs: rarely<number | null>(5, null),
    liteTopic: rarely<string | null>('lite', null),
    priority: rarely<number | null>(1, null),
  };
}

/** Fails if the fast path accepts a request and the general path treats it differently. */
function isPlain(request: Buffer, random: Prng, limits: SendLimits = protocolLimits): boolean {
  const plain = readPlainSend(request, limits);
  if (plain === null) return false;
  const general = decodeSendMessageRequest(request, { peer: 'peer', nowMs: 9 });
  expect(plain.topic).toEqual(general.topic);
  // The topic's name is checked when it is resolved.
  validateSendContent({ ...general, topicName: TOPIC.name }, limits, 9);
  const { messages } = general;
  expect(messages.filter((message) => message.messageType !== messageType.NORMAL)).toEqual([]);

  const target = {
    topic: TOPIC.name,
    storeHost: random.pick(HOSTS),
    sender: random.integer(0, 99),
  };
  const first = {
    queueId: random.integer(0, 7),
    queueOffset: random.pick([0, 127, 2 ** 40]),
    physicalOffset: random.integer(0, 2 ** 45),
    storeTimestampMs: random.integer(0, 2 ** 42),
  };
  const actual = Buffer.alloc(3 + plain.sizeBytes(target), 0xee);
  expect(plain.write(checkedOutput(actual), 3, target, first)).toBe(actual.length);
  const expected = Buffer.alloc(actual.length, 0xee);
  let at = 3;
  for (const [i, message] of messages.entries()) {
    at = writeStoredMessage(expected, at, prepareStoredMessage(message, TOPIC.name, target), {
      ...first,
      queueOffset: first.queueOffset + i,
      physicalOffset: first.physicalOffset + at - 3,
    });
  }
  expect(actual.toString('hex')).toBe(expected.toString('hex'));
  expect(plain.response(first.queueOffset).toString('hex')).toBe(
    encodeSendOkResponse(messages, first.queueOffset).toString('hex'),
  );
  const ids: string[] = [];
  plain.eachId({ range: (bytes, start, end) => void ids.push(bytes.toString('utf8', start, end)) });
  expect(ids).toEqual(messages.map(({ messageId }) => messageId));
  expect(plain.bodiesSizeBytes).toBe(messages.reduce((sum, { body }) => sum + body.length, 0));
  return true;
}

/** Adds a second set of system properties with a digest to a request with one short message. */
function withDigest(request: Buffer, checksum: string): Buffer {
  const field = (tag: number, content: Buffer): Buffer =>
    Buffer.concat([Buffer.from([tag, content.length]), content]);
  const digest = Buffer.concat([
    Buffer.from([8, digestType.CRC32]),
    field(18, Buffer.from(checksum)),
  ]);
  return field(10, Buffer.concat([request.subarray(2), field(26, field(34, digest))]));
}

describe('the fast path of SendMessage', () => {
  const encode = (...messages: OutgoingMessage[]): Buffer =>
    encodeSendMessageRequest(TOPIC, messages);

  test('gives the records and the response of the general path, for random requests', () => {
    const random = createPrng(1);
    let accepted = 0;
    for (let i = 0; i < 1_000; i++) {
      const messages = Array.from({ length: random.integer(1, 3) }, () => randomMessage(random));
      if (isPlain(encode(...messages), random)) accepted++;
    }
    expect(accepted).toBeGreaterThan(300);
    expect(accepted).toBeLessThan(850);
  });

  test('does the same for requests with changed bytes', () => {
    const random = createPrng(2);
    let accepted = 0;
    for (let i = 0; i < 3_000; i++) {
      const request = encode(usual, { ...usual, messageId: '02', traceContext: 't' });
      for (let left = random.integer(1, 2); left > 0; left--)
        request[random.integer(0, request.length - 1)] = random.integer(0, 160);
      if (isPlain(request, random)) accepted++;
    }
    expect(accepted).toBeGreaterThan(150);
  });

  test('keeps the plans of earlier requests while it reads large ones', () => {
    const random = createPrng(3);
    const first = readPlainSend(encode(usual), protocolLimits)!;
    const response = first.response(5);
    const many = Array.from({ length: 2_000 }, (_, i) => ({ ...usual, messageId: `id${i}` }));
    expect(isPlain(encode(...many), random)).toBe(true);
    expect(first.response(5)).toEqual(response);
  });

  test('leaves every property with a special name to the general path', () => {
    const isAccepted = (name: string): boolean =>
      readPlainSend(encode({ ...usual, userProperties: [name, '1'] }), protocolLimits) !== null;
    expect(SPECIAL_NAMES.filter(isAccepted)).toEqual([]);
  });

  test('verifies a digest', () => {
    const checksum = crc32(usual.body).toString(16).toUpperCase();
    expect(isPlain(withDigest(encode(usual), checksum), createPrng(4))).toBe(true);
    expect(readPlainSend(withDigest(encode(usual), 'AB'), protocolLimits)).toBeNull();
  });

  test.each<Partial<SendLimits>>([
    { messagesPerSendMax: 1 },
    { keysPerSendMax: 1 },
    { bodySizeBytesMax: 3 },
    { sendBodiesSizeBytesMax: 7 },
    { userPropertiesMax: 0 },
    { propertiesSizeBytesMax: 14 },
    { messageIdSizeBytesMax: 3 },
    { bornHostSizeBytesMax: 3 },
    { traceContextSizeBytesMax: 4 },
  ])('leaves a request beyond the limit %j to the general path', (limit) => {
    const request = encode(usual, { ...usual, traceContext: 'trace' });
    expect(readPlainSend(request, protocolLimits)).not.toBeNull();
    expect(readPlainSend(request, { ...protocolLimits, ...limit })).toBeNull();
  });
});

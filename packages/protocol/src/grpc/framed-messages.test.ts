import { expect, test } from '@jest/globals';
import { createPrng, type Prng } from '@raftmq/base';
import { placeStoredMessage, prepareStoredMessage } from '../stored/stored-message.js';
import { encodeStoredMessage } from '../stored/stored-copy.js';
import { parseStoredHost } from '../stored/stored-host.js';
import {
  encodePullMessagePart,
  encodeReceiveMessagePart,
  encodeTopicResource,
} from './delivered-message.js';
import { encodeFramedMessages, type ResponseMessage } from './framed-messages.js';

const NUMBERS = [0, 1, 127, 128, 999, 1000, 60_000, 2 ** 31, 1_800_000_000_123, 2 ** 53 - 1];
const RARE_NAMES = ['TIMER_OUT_MS', 'DELAY', 'DLQ_ORIGIN_TOPIC', 'WAIT', 'TAGS', 'KEYS'];

function randomMessage(random: Prng, isLeased: boolean): ResponseMessage {
  const rarely = <T>(rare: T, usual: T): T => (random.withProbability(0.06) ? rare : usual);
  const text = (): string => random.pick(['a', 'é', 'k7']).repeat(random.pick([1, 5, 64, 200]));
  const many = (make: () => string, factor = 1): string[] =>
    Array.from({ length: factor * rarely(400, random.integer(0, 3)) }, make);
  const prepared = prepareStoredMessage(
    {
      messageId: text(),
      body: Buffer.alloc(random.pick([0, 1, 64, 65, 600, 15_000, 20_000]), text()),
      tag: random.pick([null, text()]),
      keys: rarely(['a b'], rarely([text()], [...many(() => 'k')])),
      userProperties: many(() => random.pick(['', 'p', 'region']), 2),
      messageGroup: rarely(text(), null),
      traceContext: rarely(text(), null),
      liteTopic: rarely(text(), null),
      priority: rarely(3, null),
      bornTimestampMs: rarely(-5, random.pick(NUMBERS)),
      bornHost: random.pick(['', 'app-1', '255.255.255.255:65535', '10.0.0.1:1']),
      gzip: rarely(true, false),
    },
    'T',
    {
      storeHost: parseStoredHost(
        rarely('[fe80::1]:1', random.pick(['192.168.100.200:10911', '0.0.0.0:0', '0.0.0.0:1'])),
      ),
      brokerProperties: rarely([random.pick(RARE_NAMES), random.pick(['', ' 1  2 ', '12'])], []),
      sysFlag: rarely(random.pick([4, 8]), 0),
    },
  );
  const record = encodeStoredMessage(prepared);
  placeStoredMessage(record, record, 0, {
    queueId: random.pick([0, 1, 300]),
    queueOffset: random.pick(NUMBERS),
    physicalOffset: 0,
    storeTimestampMs: random.pick(NUMBERS),
  });
  // Other writers may leave separators anywhere, and names that are almost known.
  const changes = random.pick([0, 0, 1, 5]);
  for (let i = 0; i < changes; i++)
    record[record.length - random.integer(1, prepared.propertiesSizeBytes)] = random.pick([
      0, 1, 2, 3, 0x20, 0x82,
    ]);
  if (!isLeased) return record;
  const receiptHandle = rarely('', 'h'.repeat(random.pick([56, 392])));
  const deliveryAttempt = random.pick([1, 200]);
  return { record, receiptHandle, deliveryAttempt, invisibleMs: random.pick(NUMBERS) };
}

function recordWith(body: string): Buffer {
  const base = { messageId: 'ID', tag: null, keys: [], userProperties: [], gzip: false };
  const rest = { messageGroup: null, traceContext: null, bornTimestampMs: 1, bornHost: '' };
  return encodeStoredMessage(
    prepareStoredMessage({ ...base, ...rest, body: Buffer.from(body) }, 'T'),
  );
}

test('framed messages have the bytes of the general encoder, each with its prefix', () => {
  for (let seed = 1; seed <= 400; seed++) {
    const random = createPrng(seed);
    const topic = encodeTopicResource({ namespace: '', name: 'T'.repeat(random.pick([1, 127])) });
    const digest = random.pick(['MD5', 'CRC32', 'STORED_CRC32'] as const);
    const messages = Array.from({ length: seed % 100 === 0 ? 300 : random.integer(1, 12) }, () =>
      randomMessage(random, seed % 2 === 0),
    );
    const expected = messages.flatMap((message) => {
      const part = Buffer.isBuffer(message)
        ? encodePullMessagePart(message, topic, digest)
        : encodeReceiveMessagePart(message, topic, digest);
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(part.length, 1);
      return [prefix, part];
    });
    const isSame = encodeFramedMessages(messages, topic, digest).equals(Buffer.concat(expected));
    expect({ seed, isSame }).toEqual({ seed, isSame: true });
  }
});

test('small messages whose parts exceed the memory of the encoder are all encoded', () => {
  const record = recordWith('a');
  const topic = encodeTopicResource({ namespace: '', name: 'T'.repeat(127) });
  const one = encodeFramedMessages([record], topic, 'MD5');
  const all = encodeFramedMessages(new Array<Buffer>(1_000).fill(record), topic, 'MD5');
  expect(all.equals(Buffer.alloc(1_000 * one.length, one))).toBe(true);
});

test('a CRC32 has all 32 bits, in upper-case hexadecimal without leading zeros', () => {
  for (const [body, crc] of Object.entries({ Hello: 'F7D18982', c: '6B9DF6F' })) {
    const bytes = encodeFramedMessages([recordWith(body)], Buffer.alloc(0), 'CRC32');
    expect(bytes.toString('latin1')).toContain(
      `\x08\x01\x12${String.fromCharCode(crc.length)}${crc}`,
    );
  }
});

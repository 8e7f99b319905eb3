import { expect, test } from '@jest/globals';
import { createPrng, type Prng } from '@raftmq/base';
import { propertyName, reservedPropertyNames } from '../stored/properties.js';
import { parseStoredHost } from '../stored/stored-host.js';
import { prepareStoredMessage, writeStoredMessage } from '../stored/stored-message.js';
import { readPlainRemotingSend } from './plain-send.js';
import { decodeSendParts, REGION, remotingMessage, type SendHeader } from './send.js';
import { checkedOutput } from '../testing/checked-output.js';

const BODY_BYTES_MAX = 600;
const SPECIAL_NAMES = [...reservedPropertyNames, ...Object.values(propertyName)];
const UNUSUAL_TEXTS = ['', ' a', 'a ', 'a b', 'a  b', 'a\x01b', 'a\x02b', 'ü', 'x'.repeat(300)];

const usual: SendHeader = {
  producerGroup: 'p',
  topic: 'T',
  queues: 4,
  queueId: 1,
  sysFlag: 0,
  bornTimestampMs: 1_700_000_000_123,
  flag: 0,
  properties: 'KEYS\x01k\x02UNIQ_KEY\x01AB\x02WAIT\x01true\x02TAGS\x01a',
  retries: 0,
  retriesMax: -1,
  isBatch: false,
};

function randomHeader(random: Prng): SendHeader {
  const rarely = <T>(rare: T, common: T): T => (random.withProbability(0.03) ? rare : common);
  const text = (): string => rarely(random.pick(UNUSUAL_TEXTS), `x${random.integer(0, 30)}`);
  const names = ['KEYS', 'UNIQ_KEY', 'WAIT', 'TAGS', text(), text()]
    .filter(() => random.withProbability(0.9))
    .map((name) => [random.next(), rarely(random.pick(SPECIAL_NAMES), name)] as const)
    .sort(([a], [b]) => a - b);
  const properties = names.map(([, name]) => `${name}${rarely('', '\x01')}${text()}`).join('\x02');
  return {
    ...usual,
    properties: properties + random.pick(['', '\x02', rarely('\x02\x02', '')]),
    sysFlag: rarely(random.integer(0, 15), 0),
    flag: rarely(7, 0),
    retries: rarely(1, 0),
  };
}

test('the fast path of a remoting send writes the record of the general path', () => {
  const random = createPrng(1);
  let accepted = 0;
  for (let i = 0; i < 1_500; i++) {
    const header = randomHeader(random);
    const body = Buffer.alloc(random.integer(0, BODY_BYTES_MAX + 20), i);
    const peer = random.withProbability(0.05) ? '[::1]:7' : '10.0.0.2:7';
    const plain = readPlainRemotingSend(header, body, peer, BODY_BYTES_MAX);
    if (plain === null) continue;
    accepted++;
    const part = decodeSendParts(header, body, BODY_BYTES_MAX)[0]!;
    part.properties.set(propertyName.REGION, REGION);
    const message = remotingMessage(part, header, peer, 'seed');
    expect([plain.messageId, ...plain.messages()]).toEqual([message.messageId, message]);
    const target = { topic: 'T', storeHost: parseStoredHost('10.0.0.1:10911'), sender: i };
    const place = { queueId: 1, queueOffset: i, physicalOffset: 2 ** 40, storeTimestampMs: 5 };
    const actual = Buffer.alloc(plain.sizeBytes(target));
    const expected = Buffer.alloc(actual.length);
    expect(plain.write(checkedOutput(actual), 0, target, place)).toBe(actual.length);
    writeStoredMessage(expected, 0, prepareStoredMessage(message, 'T', target), place);
    expect(actual.toString('latin1')).toBe(expected.toString('latin1'));
  }
  expect(accepted).toBeGreaterThan(400);
  expect(accepted).toBeLessThan(1_200);
});

test('a property with a special name, or a transaction, takes the general path', () => {
  const isAccepted = (fields: Partial<SendHeader>): boolean =>
    readPlainRemotingSend({ ...usual, ...fields }, Buffer.from('b'), '10.0.0.2:7', 9) !== null;
  const withName = (name: string): string => `${usual.properties}\x02${name}\x011`;
  expect(isAccepted({ properties: withName('color') })).toBe(true);
  const accepted = SPECIAL_NAMES.filter((name) => isAccepted({ properties: withName(name) }));
  expect(accepted).toEqual(['WAIT']);
  expect([{ sysFlag: 4 }, { isBatch: true }].filter(isAccepted)).toEqual([]);
});

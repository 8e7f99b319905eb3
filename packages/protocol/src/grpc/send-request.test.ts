import { expect, test } from '@jest/globals';
import { loadService } from '@raftmq/rpc';
import { protocolLimits } from '../model/limits.js';
import { decodeSendMessageRequest, peekSendTopic, sentFieldsBytes } from './send-request.js';

const method = loadService('apache.rocketmq.v2.MessagingService').get('SendMessage')!;

function requestWithKeys(count: number): Buffer {
  const message = {
    systemProperties: { keys: Array<string>(count).fill('k') },
    body: Buffer.alloc(10_000),
  };
  return method.request.encode({ messages: [message, message] });
}

test('the fields of a request are measured without its bodies', () => {
  expect(sentFieldsBytes(requestWithKeys(1), 500)).toBeLessThan(50);
  expect(sentFieldsBytes(requestWithKeys(100), 500)).toBeGreaterThan(500);
});

test('decoding ends at a message with far more fields than a valid one has', () => {
  const decode = (keys: number) =>
    decodeSendMessageRequest(requestWithKeys(keys), { peer: '', nowMs: 0 });
  const keysMax = protocolLimits.propertiesSizeBytesMax;
  expect(decode(keysMax).messages).toHaveLength(2);
  expect(() => decode(2 * keysMax)).toThrow('more than 32768 keys and properties');
});

test('the limit on fields refuses padding, but not many valid messages', () => {
  const decode = (request: Buffer) => decodeSendMessageRequest(request, { peer: '', nowMs: 0 });
  const padded = Buffer.concat([Buffer.alloc(600_000, '7800', 'hex'), requestWithKeys(1)]);
  for (const read of [decode, peekSendTopic, (request: Buffer) => sentFieldsBytes(request, 500)])
    expect(() => read(padded)).toThrow('more than 262144 fields');
  const valid = Buffer.concat(Array<Buffer>(20).fill(requestWithKeys(7_000)));
  expect(decode(valid).messages).toHaveLength(40);
});

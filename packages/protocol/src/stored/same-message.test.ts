import { expect, test } from '@jest/globals';
import { isSentAgain, isStoredAs } from './same-message.js';
import {
  prepareStoredMessage,
  writeStoredMessage,
  type PreparedMessage,
} from './stored-message.js';

function sendWith(...userProperties: string[]): PreparedMessage {
  const message = {
    messageId: 'id-1',
    body: Buffer.from('Hello'),
    tag: null,
    keys: [],
    userProperties,
    messageGroup: null,
    traceContext: null,
    gzip: false,
    bornTimestampMs: 1,
    bornHost: '127.0.0.1:1234',
  };
  return prepareStoredMessage(message, 'orders');
}

function recordOf(prepared: PreparedMessage): Buffer {
  const record = Buffer.alloc(prepared.sizeBytes);
  const placement = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 1 };
  writeStoredMessage(record, 0, prepared, placement);
  return record;
}

test.each([
  ['the delivery time that the broker computed', ['115', '2000'], true],
  ['the delay that the producer set', ['116', '1000'], false],
])('a send that differs only in %s', (_, [delayMs, outMs], isDuplicate) => {
  const first = sendWith('TIMER_DELAY_MS', '115', 'TIMER_OUT_MS', '1000');
  const second = sendWith('TIMER_DELAY_MS', delayMs!, 'TIMER_OUT_MS', outMs!);
  expect(isSentAgain(first, second)).toBe(isDuplicate);
  expect(isStoredAs(recordOf(first), second)).toBe(isDuplicate);
});

test('properties are compared as a set, because the Go SDK 5.1.4 encodes them in random order', () => {
  const first = sendWith('a', '1', 'b', '2');
  expect(isSentAgain(first, sendWith('b', '2', 'a', '1'))).toBe(true);
  expect(isStoredAs(recordOf(first), sendWith('b', '2', 'a', '1'))).toBe(true);
  expect(isSentAgain(first, sendWith('a', '2', 'b', '1'))).toBe(false);
});

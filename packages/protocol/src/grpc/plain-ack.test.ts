import { expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import {
  decodeAckMessageRequest,
  encodeAckMessageRequest,
  encodeAckMessageResponse,
} from './ack.js';
import { readPlainAck } from './plain-ack.js';

function general(frame: Buffer): unknown {
  const { group, topic, entries } = decodeAckMessageRequest(frame);
  expect(entries).toMatchObject([{ liteTopic: null }]);
  const success = encodeAckMessageResponse(entries, [null]);
  return { group, topic, receiptHandle: entries[0]!.receiptHandle, success };
}

function outcomeOf(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return String(error);
  }
}

test('a plain acknowledgment has the fields, response and errors of the general codec', () => {
  const random = createPrng(1);
  const text = (): string =>
    random.pick(['a', 'a', 'a', '\x12', 'é']).repeat(random.pick([0, 1, 18, 34, 52, 61, 62]));
  let plain = 0;
  for (let i = 0; i < 4_000; i++) {
    let frame = encodeAckMessageRequest({
      group: { namespace: text(), name: 'g' },
      topic: { namespace: '', name: text() },
      entries: Array.from({ length: random.pick([0, 1, 1, 1, 1, 2]) }, () => ({
        messageId: text(),
        receiptHandle: text(),
        liteTopic: random.withProbability(0.1) ? text() : null,
      })),
    });
    const at = random.integer(0, frame.length - 1);
    if (i % 4 === 0) frame[at] = random.integer(0, 255);
    else if (i % 4 === 1) frame = frame.subarray(0, at);
    const fast = outcomeOf(() => readPlainAck(frame));
    if (fast === null) continue;
    if (typeof fast !== 'string') plain++;
    expect(fast).toEqual(outcomeOf(() => general(frame)));
  }
  expect(plain).toBeGreaterThan(300);
});

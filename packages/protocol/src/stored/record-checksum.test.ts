import { describe, expect, test } from '@jest/globals';
import { readInt64 } from '@raftmq/base';
import { decodeOrigin, storedOriginField } from './origin.js';
import { placeSealedMessages } from './place-sealed.js';
import { areSealedMessages, sealStoredMessage } from './record-checksum.js';
import { copyStoredMessage } from './rewrite.js';
import { storedSender } from './stored-fields.js';
import { parseStoredHost } from './stored-host.js';
import {
  placeStoredMessage,
  type PrepareOptions,
  prepareStoredMessage,
  writeStoredMessage,
} from './stored-message.js';

const POSITION = 2 ** 33 + 7;
const placement = { queueId: 1, queueOffset: 2, physicalOffset: POSITION, storeTimestampMs: 3 };

function sealed(options: PrepareOptions = {}, physicalOffset = POSITION): Buffer {
  const message = {
    messageId: 'ID',
    body: Buffer.from('Hello'),
    tag: 'TagA',
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: '10.0.0.1:1',
    gzip: false,
  };
  const prepared = prepareStoredMessage(message, 'T', options);
  const frame = Buffer.alloc(5 + prepared.sizeBytes);
  writeStoredMessage(frame, 5, prepared, { ...placement, physicalOffset });
  sealStoredMessage(frame, 5);
  return frame.subarray(5);
}

describe('the record checksum', () => {
  test.each([{}, { storeHost: parseStoredHost('[fe80::1]:10911') }])(
    'detects every flipped bit and every truncation (%#)',
    (options) => {
      const first = sealed(options);
      const bytes = Buffer.concat([first, sealed(options, POSITION + first.length)]);
      expect(areSealedMessages(bytes, POSITION)).toBe(true);
      const undetected: number[] = [];
      for (let bit = 0; bit < 8 * bytes.length; bit++) {
        const damaged = Buffer.from(bytes);
        damaged[bit >> 3]! ^= 1 << (bit & 7);
        if (areSealedMessages(damaged, POSITION)) undetected.push(bit);
      }
      expect(undetected).toEqual([]);
      const whole = [...bytes.keys()].filter((end) =>
        areSealedMessages(bytes.subarray(0, end), POSITION),
      );
      expect(whole).toEqual([first.length]);
    },
  );

  test('holds at one position only, and is renewed when the record is placed again', () => {
    const record = sealed();
    expect(areSealedMessages(record, POSITION + 1)).toBe(false);
    placeStoredMessage(record, record, 0, { ...placement, physicalOffset: 9 });
    expect(areSealedMessages(record, 9)).toBe(false);
    sealStoredMessage(record, 0);
    expect(areSealedMessages(record, 9)).toBe(true);
  });

  test('is the same whether it is updated for a placement or computed after it', () => {
    const records = [
      sealed(),
      sealed({ storeHost: parseStoredHost('[fe80::1]:10911') }),
      sealed({ sender: -1 }),
      sealed({ brokerProperties: ['long', 'x'.repeat(32_000)] }),
    ];
    const first = {
      queueId: 1023,
      queueOffset: 2 ** 32 - 2,
      physicalOffset: 2 ** 45 - 9,
      storeTimestampMs: 1.8e12,
    };
    const updated = Buffer.concat(records);
    const computed = Buffer.concat(records);
    let at = 0;
    for (const [i, record] of records.entries()) {
      const own = { queueOffset: first.queueOffset + i, physicalOffset: first.physicalOffset + at };
      placeStoredMessage(record, computed, at, { ...first, ...own });
      sealStoredMessage(computed, at);
      at += record.length;
    }
    placeSealedMessages(updated, 0, at, first);
    expect(updated.equals(computed)).toBe(true);
  });

  test('keeps the sender, is not an origin, and is not inherited by a copy', () => {
    const record = sealed({ sender: 0xffff_fffe });
    expect(storedSender(record)).toBe(0xffff_fffe);
    expect(decodeOrigin(storedOriginField(record))).toBeNull();
    expect(readInt64(storedOriginField(copyStoredMessage(record, {})), 0)).toBe(0xffff_fffe);
  });

  test.each([2 ** 32, 2 ** 53 - 1, -1, -(2 ** 52)])('leaves the field %d unchanged', (sender) => {
    const record = sealed({ sender });
    expect(storedSender(record)).toBe(sender);
    expect(areSealedMessages(record, POSITION)).toBe(false);
  });
});

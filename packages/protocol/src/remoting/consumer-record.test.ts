import { describe, expect, test } from '@jest/globals';
import { heapAllocator } from '@raftmq/base';
import { PROPERTIES_SIZE_BYTES_MAX } from '../stored/properties.js';
import { sealStoredMessage } from '../stored/record-checksum.js';
import { encodeStoredMessage } from '../stored/stored-copy.js';
import { storedBody, storedMessageId, storedProperty } from '../stored/stored-fields.js';
import { prepareStoredMessage } from '../stored/stored-message.js';
import { consumerRecord, consumerRecords, shownMessageId } from './consumer-record.js';
import { GENERATED_ID_PREFIX, REGION } from './send.js';

function record(messageId: string, ...userProperties: string[]): Buffer {
  const message = {
    messageId,
    body: Buffer.from(`body of ${messageId}`),
    tag: null,
    keys: [],
    userProperties,
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: '10.0.0.1:1',
    gzip: false,
  };
  const encoded = encodeStoredMessage(prepareStoredMessage(message, 'T'));
  sealStoredMessage(encoded, 0);
  return encoded;
}

function split(joined: Buffer): Buffer[] {
  const records = [];
  for (let at = 0; at < joined.length; at += records.at(-1)!.length)
    records.push(joined.subarray(at, at + joined.readInt32BE(at)));
  return records;
}

describe('the records of a remoting consumer', () => {
  test('are not copied if all have a region', () => {
    const records = [record('A', 'MSG_REGION', REGION), record('B', 'MSG_REGION', 'eu', 'k', 'v')];
    expect(consumerRecords(records, heapAllocator)).toBeNull();
  });

  test('get a region where they lack one, in one allocation', () => {
    const records = [
      record('A', 'MSG_REGION', 'eu'),
      record('B'),
      record('C', 'X_MSG_REGION', 'x'),
    ];
    const before = Buffer.concat(records);
    const sizes: number[] = [];
    const target = { allocate: (size: number) => (sizes.push(size), Buffer.alloc(size, 0xff)) };
    const shown = split(consumerRecords(records, target)!);
    expect(shown.map((one) => storedProperty(one, 'MSG_REGION'))).toEqual(['eu', REGION, REGION]);
    expect(shown.map(storedBody)).toEqual(records.map(storedBody));
    expect(sizes).toHaveLength(1);
    expect(Buffer.concat(records)).toEqual(before);
  });

  test('show the offset message ID if the broker generated theirs', () => {
    const stored = record(`${GENERATED_ID_PREFIX}01`);
    expect(storedMessageId(consumerRecord(stored))).toBe(shownMessageId(stored));
    expect(shownMessageId(stored)).not.toBe(storedMessageId(stored));
  });

  test('stay as they are if their properties have no space left', () => {
    const full = record('A', 'k', 'v'.repeat(PROPERTIES_SIZE_BYTES_MAX - 20));
    expect(consumerRecord(full)).toBe(full);
  });
});

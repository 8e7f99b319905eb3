import { describe, expect, test } from '@jest/globals';
import { createPrng, isMqError } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry, type Entry } from '../core/entry.js';
import { type AppendRequest, type PeerMessage } from '../core/types.js';
import { bodyOf, decodeMessage, encodeHead, messageSizeBytes } from './codec.js';
import { CONTROL_SIZE_BYTES_MAX, frameKind, newFrame, sealFrame } from './frame.js';
import { FrameDecoder } from './frame-decoder.js';
import { encodeHello } from './hello.js';

function entry(index: number, term: number, payloadBytes: number): Entry {
  const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + payloadBytes, index);
  return sealEntry(frame, {
    index,
    term,
    position: 1000 * index,
    type: entryType.records,
    storeTimestampMs: 1,
    recordCount: 1,
  });
}

const BIG = Number.MAX_SAFE_INTEGER;
const append: AppendRequest = {
  kind: 'append-request',
  from: 0,
  to: 2,
  term: 7,
  prevIndex: 40,
  prevTerm: 6,
  commitIndex: 39,
  sentAtMs: 12345.678,
  readRound: 3,
  needsInstall: false,
  wallMs: 1.7e12,
  sentBytes: 0,
  entries: [entry(41, 6, 0), entry(42, 7, 5000)],
};
const block = {
  kind: 'state-block',
  from: 0,
  to: 1,
  term: 9,
  transfer: 3,
  block: 70_000,
  offset: 20_000,
} as const;
const stateRequest = {
  kind: 'state-request',
  from: 1,
  to: 0,
  term: 9,
  transfer: 4_000_000_000,
  block: 0,
  offset: 65_536,
  sizeBytesMax: 131_072,
} as const;
const routed = { from: 1, to: 0, term: 9, id: BIG };
const heartbeat = { from: 1, to: 2, term: 9, sentAtMs: 1234, readRound: 5, sequence: 3 };
const messages: readonly PeerMessage[] = [
  {
    kind: 'vote-request',
    from: 0,
    to: 1,
    term: 3,
    pre: true,
    lastIndex: 300,
    lastTerm: 2,
    transfer: false,
    logUnverified: true,
  },
  {
    kind: 'vote-request',
    from: 1,
    to: 0,
    term: BIG,
    pre: false,
    lastIndex: BIG,
    lastTerm: BIG - 1,
    transfer: true,
    logUnverified: false,
  },
  {
    kind: 'vote-response',
    from: 2,
    to: 1,
    term: 3,
    pre: false,
    granted: true,
    logUnverified: true,
    wallMs: 1.7e12,
  },
  {
    kind: 'vote-response',
    from: 2,
    to: 1,
    term: 3,
    pre: true,
    granted: false,
    logUnverified: false,
    wallMs: 0,
  },
  append,
  { ...append, entries: [], sentAtMs: 0, readRound: 0, prevIndex: 0, prevTerm: 0, commitIndex: 0 },
  {
    kind: 'append-response',
    from: 1,
    to: 0,
    term: 7,
    success: true,
    matchIndex: 128,
    conflictTerm: 0,
    conflictFirstIndex: 0,
    lastIndex: 129,
    sentBytes: BIG,
    sentAtMs: 1e12 + 0.25,
    readRound: BIG,
    recovery: 0,
    logUnverified: false,
  },
  {
    kind: 'append-response',
    from: 1,
    to: 0,
    term: 7,
    success: false,
    matchIndex: 0,
    conflictTerm: 4,
    conflictFirstIndex: 16384,
    lastIndex: 20000,
    sentBytes: 0,
    sentAtMs: 0.5,
    readRound: 0,
    recovery: 4_000_000_000,
    logUnverified: true,
  },
  { kind: 'timeout-now', from: 0, to: 1, term: 9 },
  { ...append, needsInstall: true, entries: [], prevIndex: 0, prevTerm: 0 },
  {
    ...append,
    kind: 'append-part',
    sentBytes: BIG,
    entries: [{ offset: 300, entrySizeBytes: 5300, frame: Buffer.alloc(5000, 9) }],
  },
  stateRequest,
  { ...block, outcome: 'more', blockSizeBytes: 90_000, body: Buffer.alloc(70_000, 7) },
  { ...block, outcome: 'end', offset: 0, blockSizeBytes: 0, body: Buffer.alloc(0) },
  { ...block, outcome: 'unknown', offset: 0, blockSizeBytes: 0, body: Buffer.alloc(0) },
  { kind: 'admission', from: 0, to: 1, term: 9, recovery: 4_000_000_000, index: 77 },
  {
    kind: 'repair-request',
    ...routed,
    fromIndex: 5,
    throughIndex: 7,
    anchorIndex: 8,
    anchorTerm: 2,
    offset: 65_536,
    sizeBytesMax: 131_072,
  },
  {
    kind: 'repair-response',
    ...routed,
    outcome: 'entries',
    nextIndex: 0,
    isLeader: true,
    body: Buffer.from('e'),
  },
  {
    kind: 'repair-response',
    ...routed,
    outcome: 'damaged',
    nextIndex: 6,
    isLeader: false,
    body: Buffer.alloc(0),
  },
  { kind: 'witness-request', ...heartbeat, index: BIG, admits: 7 },
  { kind: 'witness-response', ...heartbeat, soleId: 0, recovery: 0 },
  { kind: 'witness-response', ...heartbeat, soleId: null, recovery: 7 },
];

/** A message as it goes over the wire. */
function encode(message: PeerMessage): Buffer {
  return Buffer.concat([encodeHead(message), ...bodyOf(message).map((each) => each.frame)]);
}

/** All messages in `bytes`, handed over in pieces of `pieceBytes`. */
function decode(bytes: Buffer, pieceBytes = bytes.length): PeerMessage[] {
  const found: PeerMessage[] = [];
  const decoder = new FrameDecoder((kind, control, body) => {
    found.push(decodeMessage(kind, control, body));
  });
  decoder.bodySizeBytesMax = 100_000;
  for (let at = 0; at < bytes.length; at += pieceBytes)
    decoder.push(Buffer.from(bytes.subarray(at, at + pieceBytes)));
  return found;
}

describe.each(messages.map((message, i) => [`${i} ${message.kind}`, message] as const))(
  '%s',
  (_name, message) => {
    test('round-trips with the announced size', () => {
      const bytes = encode(message);
      expect(bytes.length).toBe(messageSizeBytes(message));
      expect(decode(bytes)).toEqual([message]);
    });

    test('is accepted when a newer version added fields at its end', () => {
      const old = encodeHead(message);
      const grown = newFrame(old[2]!, old.length - 16 + 5, encode(message).length - old.length);
      old.copy(grown, 16, 16);
      grown.fill(0xff, old.length);
      const body = encode(message).subarray(old.length);
      expect(decode(Buffer.concat([sealFrame(grown), body]))).toEqual([message]);
    });
  },
);

test('a stream is split into messages at any chunk boundaries', () => {
  const stream = Buffer.concat(messages.map(encode));
  for (const pieceBytes of [1, 2, 3, 7, 15, 16, 17, 61, 1000, 4096, stream.length])
    expect(decode(stream, pieceBytes)).toEqual(messages);
});

test('the body is a Buffer of its own: chunks may be reused', () => {
  const bytes = encode(append);
  const bodies: Buffer[] = [];
  const decoder = new FrameDecoder((_kind, _control, body) => void bodies.push(body));
  decoder.bodySizeBytesMax = 100_000;
  const chunk = Buffer.from(bytes);
  decoder.push(chunk);
  chunk.fill(0);
  expect(bodies[0]!.equals(bytes.subarray(bytes.length - bodies[0]!.length))).toBe(true);
});

test('no message is emitted after the end, even from the same chunk', () => {
  let frames = 0;
  const decoder: FrameDecoder = new FrameDecoder(() => {
    frames++;
    decoder.end();
  });
  decoder.push(Buffer.concat([encode(messages[0]!), encode(messages[1]!)]));
  decoder.push(encode(messages[1]!));
  expect(frames).toBe(1);
});

function refusal(bytes: Buffer): string {
  try {
    return decode(bytes).length === 0 ? 'incomplete' : 'accepted';
  } catch (error) {
    if (isMqError(error)) return `${error.code}: ${error.message}`;
    throw error;
  }
}

/** The append with other entries; the count in its head is theirs unless told otherwise. */
function withEntries(frames: readonly Buffer[], change: Partial<AppendRequest> = {}): Buffer {
  const entries = frames.map((frame) => ({ ...append.entries[0]!, frame }));
  return encode({ ...append, entries, ...change });
}

function resealed(bytes: Buffer, change: (head: Buffer) => void): Buffer {
  const head = Buffer.from(bytes);
  change(head);
  return sealFrame(head);
}

describe('refuses', () => {
  const good = append.entries.map((each) => each.frame);

  test('entries that are damaged, out of order, or from an impossible term', () => {
    const corrupted = Buffer.from(good[1]!);
    corrupted[100]! ^= 1;
    expect(refusal(withEntries([good[0]!, corrupted]))).toContain('entry 42 is damaged');
    expect(refusal(withEntries([Buffer.alloc(0)]))).toContain('entry 41 is damaged');
    expect(refusal(withEntries([good[0]!.subarray(0, 40)]))).toContain('entry 41 is damaged');
    expect(refusal(withEntries([good[1]!]))).toContain('received entry 42, expected entry 41');
    expect(refusal(withEntries([good[0]!, good[0]!]))).toContain(
      'received entry 41, expected entry 42',
    );
    expect(refusal(withEntries(good, { term: 6 }))).toContain(
      'term 7, expected a term between 6 and 6',
    );
    expect(refusal(withEntries(good, { prevTerm: 7 }))).toContain(
      'term 6, expected a term between 7 and 7',
    );
  });

  test('trailing bytes, and too few or far too many entries', () => {
    expect(refusal(withEntries([Buffer.concat([good[0]!, Buffer.alloc(1)])]))).toContain(
      'trailing bytes',
    );
    const count = (value: number) => (head: Buffer) => void head.writeUInt32BE(value, 72);
    const head = encodeHead(append);
    const [first, second] = good as [Buffer, Buffer];
    const counted = (value: number): Buffer =>
      Buffer.concat([resealed(head, count(value)), first, second]);
    expect(refusal(counted(2))).toBe('accepted');
    expect(refusal(counted(1))).toContain('trailing bytes');
    expect(refusal(counted(3))).toContain('entry 43 is damaged');
    expect(refusal(counted(65_537))).toContain('too many');
  });

  test('parts outside the bounds of an entry', () => {
    const part = { offset: 0, entrySizeBytes: 1000, frame: Buffer.alloc(100) };
    const refusalOf = (changes: Partial<typeof part>): string =>
      refusal(encode({ ...append, kind: 'append-part', entries: [{ ...part, ...changes }] }));
    expect(refusalOf({ offset: 900 })).toBe('accepted');
    expect(refusalOf({ offset: 901 })).toContain('outside the bounds of its entry');
    expect(refusalOf({ frame: Buffer.alloc(0) })).toContain('outside the bounds of its entry');
    expect(refusalOf({ entrySizeBytes: 64 * 1024 * 1024 + 1 })).toContain(
      'invalid entry count or size',
    );
  });

  test('numbers above 2^53 or below 0, and invalid times', () => {
    const head = encodeHead(messages[0]!);
    expect(refusal(resealed(head, (bytes) => void bytes.fill(0xff, 24, 32)))).toContain('2^53');
    expect(refusal(resealed(head, (bytes) => void (bytes[25] = 0x20)))).toContain('2^53');
    expect(refusal(resealed(head, (bytes) => void (bytes[24] = 0x80)))).toContain('2^53');
    const response = encodeHead(messages[6]!);
    expect(refusal(resealed(response, (bytes) => void bytes.writeDoubleBE(NaN, 64)))).toContain(
      'not finite',
    );
  });

  test('unknown kinds, as a version mismatch', () => {
    expect(refusal(sealFrame(newFrame(99, 0, 0)))).toMatch(/^VERSION_UNSUPPORTED: message kind 99/);
  });

  test('a second hello, a body where none belongs, and a control part that ends early', () => {
    const self = {
      cluster: 'c',
      group: 'g',
      nodeId: 0,
      incarnation: 'i',
      session: 's',
      admittedAt: 0,
      starts: 1,
      clientAddress: '',
    };
    expect(refusal(encodeHello(self, 1))).toContain('second hello');
    const bodied = Buffer.concat([sealFrame(newFrame(frameKind['timeout-now'], 16, 3)), good[0]!]);
    expect(refusal(bodied)).toContain('has no body');
    expect(refusal(sealFrame(newFrame(frameKind['timeout-now'], 15, 0)))).toContain('ends early');
  });

  test('sizes over the limits, before anything is buffered', () => {
    const body = newFrame(frameKind['append-request'], 0, 100_001);
    expect(refusal(body)).toContain('over the limit of 100000');
    const control = newFrame(frameKind['timeout-now'], 0, 0);
    control.writeUInt32BE(CONTROL_SIZE_BYTES_MAX + 1, 4);
    expect(refusal(control)).toContain('too large');
  });

  test('every flipped bit, by the checksum of the head or of the entry', () => {
    const bytes = encode({ ...append, entries: [entry(41, 6, 20)] });
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const corrupted = Buffer.from(bytes);
      corrupted[bit >> 3]! ^= 1 << (bit & 7);
      expect(refusal(corrupted)).toMatch(/^BAD_REQUEST|incomplete/);
    }
  });

  test('every truncation, by waiting for the rest', () => {
    for (const message of messages) {
      const bytes = encode(message);
      for (let size = 0; size < Math.min(bytes.length, 300); size++)
        expect(refusal(bytes.subarray(0, size))).toBe('incomplete');
    }
  });
});

test('random damage with a valid checksum is either refused or decoded', () => {
  const prng = createPrng(20);
  let refused = 0;
  for (let round = 0; round < 3_000; round++) {
    const message = prng.pick(messages);
    const head = encodeHead(message);
    for (let i = prng.integer(1, 4); i > 0; i--)
      head[prng.integer(2, head.length - 1)] = prng.integer(0, 255);
    sealFrame(head);
    const entries = message.kind === 'append-request' ? message.entries : [];
    const bytes = Buffer.concat([head, ...entries.map((each) => each.frame)]);
    if (refusal(bytes) !== 'accepted') refused++;
  }
  expect(refused).toBeGreaterThan(1_000);
});

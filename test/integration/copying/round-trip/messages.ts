/* Generators of everything that a producer of either protocol can store in a topic. */
import { deflateSync, gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { isBlank, measureText, protocolLimits, topicTypes, type TopicType } from '@raftmq/protocol';

export interface Content {
  /** The body before compression is this text, repeated to `sizeBytes`. */
  readonly pattern: Uint8Array;
  readonly sizeBytes: number;
  readonly tag: string | undefined;
  readonly keys: readonly string[];
  readonly properties: Readonly<Record<string, string>>;
  /** Adds a property that brings all properties to the size limit of the protocol. */
  readonly fillsProperties: boolean;
  /** Remoting only. */
  readonly flag: number;
}

type Kind = 'normal' | 'ordered' | 'delayed' | 'transactional' | 'lite' | 'priority';
export type Compression = keyof typeof compressions;

/** One request. Several messages are a batch. */
export interface Send {
  readonly protocol: 'grpc' | 'remoting';
  readonly kind: Kind;
  readonly compression: Compression;
  /** Selects the queue, the message group, the lite topic or the priority. */
  readonly choice: number;
  readonly bornTimestampMs: number;
  readonly messages: readonly Content[];
}

export interface TopicPlan {
  readonly type: TopicType;
  readonly namespace: string;
  readonly queues: number;
  readonly sends: readonly Send[];
}

/** The `sysFlag` and the encoder of each compression. LZ4 and Zstandard use uncompressed blocks. */
export const compressions = {
  none: { sysFlag: 0, encode: (body: Buffer) => body },
  gzip: { sysFlag: 0x1, encode: (body: Buffer) => gzipSync(body) },
  'zlib of version 4': { sysFlag: 0x1, encode: (body: Buffer) => deflateSync(body) },
  zlib: { sysFlag: 0x301, encode: (body: Buffer) => deflateSync(body) },
  lz4: {
    sysFlag: 0x101,
    encode: (body: Buffer) =>
      Buffer.concat([
        Buffer.from('04224d18607073', 'hex'),
        littleEndian(0x8000_0000 + body.length, 4),
        body,
        Buffer.alloc(4),
      ]),
  },
  zstd: {
    sysFlag: 0x201,
    encode: (body: Buffer) =>
      Buffer.concat([
        Buffer.from('28b52ffda0', 'hex'),
        littleEndian(body.length, 4),
        littleEndian(8 * body.length + 1, 3),
        body,
      ]),
  },
} as const;

function littleEndian(value: number, sizeBytes: number): Buffer {
  const bytes = Buffer.alloc(sizeBytes);
  bytes.writeUIntLE(value, 0, sizeBytes);
  return bytes;
}

const KINDS: Readonly<Record<TopicType, readonly Kind[]>> = {
  NORMAL: ['normal'],
  FIFO: ['ordered'],
  DELAY: ['delayed'],
  TRANSACTION: ['transactional'],
  MIXED: ['normal', 'ordered', 'delayed', 'transactional'],
  LITE: ['lite'],
  PRIORITY: ['priority'],
};

const text = fc
  .oneof(fc.string({ maxLength: 12 }), fc.string({ unit: 'binary', maxLength: 12 }))
  .filter((value) => measureText(value) >= 0);
const name = text.filter((value) => !isBlank(value));
const rarely = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>, oneIn = 8): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: usual, weight: oneIn - 1 }, { arbitrary: rare, weight: 1 });

const content: fc.Arbitrary<Content> = fc.record({
  pattern: fc.uint8Array({ minLength: 1, maxLength: 64 }),
  sizeBytes: rarely(fc.integer({ min: 1, max: 64 }), fc.integer({ min: 4_096, max: 60_000 })),
  tag: fc.option(
    name.filter((tag) => !tag.includes('|')),
    { nil: undefined },
  ),
  keys: rarely(fc.array(name, { maxLength: 3 }), fc.array(name, { minLength: 65, maxLength: 80 })),
  properties: fc.dictionary(
    // All reserved names have this form.
    name.filter((key) => !/^[A-Z_1][\w#]{2,}$/.test(key)),
    text,
    { maxKeys: 4 },
  ),
  fillsProperties: rarely(fc.constant(false), fc.constant(true)),
  flag: fc.integer(),
});

function sendOf(protocol: Send['protocol'], kind: Kind): fc.Arbitrary<Send> {
  const common = {
    protocol: fc.constant(protocol),
    kind: fc.constant(kind),
    choice: fc.nat(5),
    bornTimestampMs: fc.integer({ min: 1, max: 1_700_000_000_000 }),
  };
  const compression =
    protocol === 'grpc'
      ? fc.constantFrom<Compression>('none', 'gzip')
      : fc.constantFrom<Compression>('none', 'zlib of version 4', 'zlib', 'lz4', 'zstd');
  const single = fc.record({ ...common, compression, messages: fc.tuple(content) });
  const none = fc.constant<Compression>('none');
  const withSize = (sizeBytes: number): fc.Arbitrary<Content[]> =>
    content.map((one) => [{ ...one, sizeBytes }]);
  const extreme = fc.oneof(
    fc.record({
      ...common,
      compression: none,
      messages: withSize(protocolLimits.bodySizeBytesMax),
    }),
    // Neither protocol accepts an empty body, unless it is compressed.
    fc.record({
      ...common,
      compression: fc.constant<Compression>(protocol === 'grpc' ? 'gzip' : 'zlib'),
      messages: withSize(0),
    }),
  );
  const batch = fc.record({
    ...common,
    compression: none,
    messages: fc.array(content, { minLength: 2, maxLength: 5 }),
  });
  const canBatch = kind === 'normal' || kind === 'ordered';
  return rarely(canBatch ? rarely(single, batch, 4) : single, extreme, 40);
}

function topicOf(type: TopicType): fc.Arbitrary<TopicPlan> {
  // Remoting producers may send any kind but transactions to any topic, except a lite topic.
  const remoting = (type === 'LITE' ? [] : KINDS.MIXED)
    .filter((kind) => kind !== 'transactional' || KINDS[type].includes(kind))
    .map((kind) => sendOf('remoting', kind));
  const grpc = fc.oneof(...KINDS[type].map((kind) => sendOf('grpc', kind)));
  return fc.record({
    type: fc.constant(type),
    namespace: fc.constantFrom('', 'test'),
    queues: fc.integer({ min: 1, max: 4 }),
    sends: fc.array(remoting.length === 0 ? grpc : fc.oneof(grpc, fc.oneof(...remoting)), {
      maxLength: 40,
      size: 'max',
    }),
  });
}

/** One topic of each of the types, with its traffic. */
export function topicPlans(
  types: readonly TopicType[] = topicTypes,
): fc.Arbitrary<readonly TopicPlan[]> {
  return fc.tuple(...types.map(topicOf));
}

/** The body that the application sends and expects. */
export function plainBody({ pattern, sizeBytes }: Content): Buffer {
  return Buffer.alloc(sizeBytes, pattern);
}

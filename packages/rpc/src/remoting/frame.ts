/*
 * Frames of RocketMQ's remoting protocol, big-endian; see docs/internals/formats/remoting.md.
 *
 *   size field
 *      4 bytes that follow
 *      1 kind of header: 0 JSON, 1 compact
 *      3 size of the header
 *      n header, then the body
 */

import { MqError, readInt32, readUInt32, writeInt16, writeInt32, type Page } from '@raftmq/base';
import { CompactFields } from './compact-fields.js';

/** Bytes in front of the header. */
export const FRAME_PREFIX_BYTES = 8;
/** The limit on a whole frame. Clients disconnect when they receive a larger one. */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The limit on a header from a client. Fits 32 KiB of properties even if JSON escapes every byte as
 * six characters. A broker's response can be larger: it names each message of a batch.
 */
const HEADER_BYTES_MAX = 256 * 1024;
const COMPACT_FIXED_BYTES = 21;
/** The limit on a field name in a compact header. */
const NAME_BYTES_MAX = 0xffff;
/** Up to this length, a loop writes a string faster than `Buffer.write`. */
const LOOP_LENGTH_MAX = 48;

/** Bits of {@link Frame.flag}. */
export const frameFlag = { RESPONSE: 1, ONE_WAY: 2 } as const;

/** The version code of RocketMQ 5.3.3. Clients infer a server's features from it. */
export const REMOTING_VERSION = 479;

/** The names of a JSON header, by their lower case. */
const JSON_NAMES: ReadonlyMap<string, string> = new Map(
  ['code', 'opaque', 'flag', 'version', 'language', 'remark', 'extFields'].map((name) => [
    name.toLowerCase(),
    name,
  ]),
);

/** By their number in a compact header. */
const LANGUAGES =
  'JAVA CPP DOTNET PYTHON DELPHI ERLANG RUBY OTHER HTTP GO PHP OMS RUST NODE_JS'.split(' ');

const PREFIX_PLACEHOLDER = ' '.repeat(FRAME_PREFIX_BYTES);
const NO_BODY = Buffer.alloc(0);
/** Indexed by request code modulo a prime. */
const fieldReaders = Array.from({ length: 17 }, () => new CompactFields());

/** The content of a request or a response. */
export interface FrameContent {
  readonly code: number;
  readonly remark?: string;
  readonly fields?: Readonly<Record<string, string>>;
  /** Parts follow each other without a gap. */
  readonly body?: Buffer | readonly Buffer[];
  /** The pooled memory of the body. A connection releases it once the socket has the body's bytes. */
  readonly page?: Page | undefined;
}

/** The header fields that the transport sets. */
interface Framing {
  /** The request id, which the response repeats: a signed 32-bit integer. */
  readonly opaque: number;
  readonly flag: number;
  /** The header is binary, not JSON. */
  readonly compact: boolean;
  /** Default: JAVA, because old clients do not know the newer languages. */
  readonly language?: string;
  /** Default: {@link REMOTING_VERSION}. */
  readonly version?: number;
}

/** A received frame. */
export interface Frame extends Required<Omit<FrameContent, 'page'>>, Required<Framing> {
  readonly body: Buffer;
  /** The size of the whole frame. */
  readonly sizeBytes: number;
}

/**
 * Reads the size of the frame at `bytes[at]`. Needs {@link FRAME_PREFIX_BYTES} bytes.
 *
 * @returns the size of the whole frame, or why the frame is invalid
 */
export function frameSizeBytes(
  bytes: Buffer,
  at: number,
  headerBytesMax = HEADER_BYTES_MAX,
): number | 'too_large' | 'malformed' {
  const sizeBytes = 4 + readUInt32(bytes, at);
  const headerBytes = headerSizeBytes(bytes, at);
  if (bytes[at + 4]! > 1 || FRAME_PREFIX_BYTES + headerBytes > sizeBytes) return 'malformed';
  return sizeBytes > FRAME_BYTES_MAX || headerBytes > headerBytesMax ? 'too_large' : sizeBytes;
}

/** Size of the header of the frame that begins at `bytes[at]`, without the prefix. */
export function headerSizeBytes(bytes: Buffer, at: number): number {
  return readInt32(bytes, at + 4) & 0xff_ffff;
}

/**
 * Decodes exactly one frame. Its body is a view of `bytes`.
 *
 * @returns null unless `bytes` is one valid frame
 */
export function decodeFrame(bytes: Buffer, headerBytesMax = HEADER_BYTES_MAX): Frame | null {
  if (bytes.length < FRAME_PREFIX_BYTES) return null;
  return frameSizeBytes(bytes, 0, headerBytesMax) === bytes.length ? decodeFrameStart(bytes) : null;
}

/**
 * Decodes a frame whose body may be incomplete. The caller has checked the prefix with
 * {@link frameSizeBytes}, and `bytes` contains the whole header.
 *
 * @returns null for a malformed header
 */
export function decodeFrameStart(bytes: Buffer): Frame | null {
  const bodyAt = FRAME_PREFIX_BYTES + headerSizeBytes(bytes, 0);
  return bytes[4] === 0 ? decodeJson(bytes, bodyAt) : decodeCompact(bytes, bodyAt);
}

function decodeJson(bytes: Buffer, bodyAt: number): Frame | null {
  let header: Record<string, unknown> | null;
  try {
    header = JSON.parse(bytes.toString('utf8', FRAME_PREFIX_BYTES, bodyAt)) as Record<
      string,
      unknown
    > | null;
  } catch {
    return null;
  }
  if (typeof header !== 'object' || header === null) return null;
  if (lacksName(header)) addStandardNames(header);
  const { code, opaque = 0, flag = 0, version, language, remark, extFields } = header;
  if (!isInt32(code) || !isInt32(opaque) || !isInt32(flag)) return null;
  const fields = (extFields ?? {}) as Record<string, unknown>;
  if (typeof fields !== 'object') return null;
  for (const name in fields) {
    const value = fields[name];
    if (typeof value === 'string') continue;
    if (value === null) delete fields[name];
    else if (typeof value === 'number' || typeof value === 'boolean') fields[name] = String(value);
    else return null;
  }
  return {
    code,
    language: LANGUAGES.find((known) => known === language) ?? 'OTHER',
    version: isInt32(version) ? version : 0,
    opaque,
    flag,
    remark: typeof remark === 'string' ? remark : '',
    fields: fields as Record<string, string>,
    body: bytes.subarray(bodyAt),
    compact: false,
    sizeBytes: bytes.length,
  };
}

/** The official clients write all these names in a send and in a pull. */
function lacksName(header: Readonly<Record<string, unknown>>): boolean {
  const { code, opaque, flag, version, language, extFields } = header;
  return (
    code === undefined ||
    opaque === undefined ||
    flag === undefined ||
    version === undefined ||
    language === undefined ||
    extFields === undefined
  );
}

/** RocketMQ reads the names of a JSON header in any case, but not those inside `extFields`. */
function addStandardNames(header: Record<string, unknown>): void {
  for (const given of Object.keys(header)) {
    const name = JSON_NAMES.get(given.toLowerCase());
    if (name !== undefined) header[name] ??= header[given];
  }
}

function isInt32(value: unknown): value is number {
  return typeof value === 'number' && (value | 0) === value;
}

function decodeCompact(bytes: Buffer, bodyAt: number): Frame | null {
  if (bodyAt < FRAME_PREFIX_BYTES + COMPACT_FIXED_BYTES) return null;
  const remarkEnd = 25 + readUInt32(bytes, 21);
  const at = remarkEnd + 4;
  if (at > bodyAt || at + readUInt32(bytes, remarkEnd) !== bodyAt) return null;
  const code = readInt32(bytes, 8) >> 16;
  const fields = fieldReaders[(code & 0xffff) % fieldReaders.length]!.read(bytes, at, bodyAt);
  if (fields === null) return null;
  return {
    code,
    language: LANGUAGES[bytes[10]!] ?? 'OTHER',
    version: readInt32(bytes, 11) >> 16,
    opaque: readInt32(bytes, 13),
    flag: readInt32(bytes, 17),
    remark: remarkEnd === 25 ? '' : bytes.toString('utf8', 25, remarkEnd),
    fields,
    body: bytes.subarray(bodyAt),
    compact: true,
    sizeBytes: bytes.length,
  };
}

/**
 * Encodes a frame.
 *
 * @param framing for a forwarded request, the client's frame, whose language and version it keeps
 * @returns a new Buffer
 * @throws MqError BAD_REQUEST for a field name that does not fit in a compact header
 */
export function encodeFrame(
  content: FrameContent,
  framing: Framing = { opaque: 0, flag: 0, compact: false },
): Buffer {
  const { body = NO_BODY } = content;
  const head = frameHead(content, framing);
  return Buffer.concat(Buffer.isBuffer(body) ? [head, body] : [head, ...body]);
}

/** All of a frame that comes before its body. */
export function frameHead(content: FrameContent, framing: Framing): Buffer {
  const head = framing.compact ? compactHead(content, framing) : jsonHead(content, framing);
  writeInt32(head, head.length - 4 + bodySizeBytes(content), 0);
  writeInt32(head, (Number(framing.compact) << 24) | (head.length - FRAME_PREFIX_BYTES), 4);
  return head;
}

/** The total size of all parts of the body. */
export function bodySizeBytes({ body = NO_BODY }: FrameContent): number {
  return Buffer.isBuffer(body) ? body.length : body.reduce((sum, part) => sum + part.length, 0);
}

function jsonHead(
  { code, fields = {}, remark = '' }: FrameContent,
  { flag, opaque, language = 'JAVA', version = REMOTING_VERSION }: Framing,
): Buffer {
  const remarkField = remark === '' ? '' : `,"remark":${JSON.stringify(remark)}`;
  return Buffer.from(
    `${PREFIX_PLACEHOLDER}{"code":${code},"extFields":${JSON.stringify(fields)},"flag":${flag},"language":"${language}","opaque":${opaque}${remarkField},"serializeTypeCurrentRPC":"JSON","version":${version}}`,
  );
}

function compactHead(
  { code, fields = {}, remark = '' }: FrameContent,
  { flag, opaque, language = 'JAVA', version = REMOTING_VERSION }: Framing,
): Buffer {
  let length = remark.length;
  for (const name in fields) length += 2 + name.length + fields[name]!.length;
  // A character takes three bytes at most.
  const header = Buffer.allocUnsafe(FRAME_PREFIX_BYTES + COMPACT_FIXED_BYTES + 3 * length);
  writeInt16(header, code, 8);
  header[10] = LANGUAGES.indexOf(language);
  writeInt16(header, version, 11);
  writeInt32(header, opaque, 13);
  writeInt32(header, flag, 17);
  const fieldsAt = writeSized(header, 21, 4, remark) + 4;
  let at = fieldsAt;
  for (const name in fields)
    at = writeSized(header, writeSized(header, at, 2, name), 4, fields[name]!);
  writeInt32(header, at - fieldsAt, fieldsAt - 4);
  return header.subarray(0, at);
}

/** Writes a text behind its size. @returns where it ends */
function writeSized(target: Buffer, at: number, sizeFieldBytes: 2 | 4, text: string): number {
  const from = at + sizeFieldBytes;
  let bits = text.length > LOOP_LENGTH_MAX ? 0x80 : 0;
  for (let i = 0; i < text.length && bits < 0x80; i++)
    bits |= target[from + i] = text.charCodeAt(i);
  const sizeBytes = bits < 0x80 ? text.length : target.write(text, from);
  if (sizeFieldBytes === 4) writeInt32(target, sizeBytes, at);
  else if (sizeBytes <= NAME_BYTES_MAX) writeInt16(target, sizeBytes, at);
  else
    throw new MqError(
      'BAD_REQUEST',
      `the name of a field has ${sizeBytes} bytes as UTF-8; the limit is ${NAME_BYTES_MAX}`,
    );
  return from + sizeBytes;
}

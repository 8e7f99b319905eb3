/*
 * Frames of RocketMQ's classic protocol ("remoting"), big-endian; drawn in docs/formats/remoting.md.
 *
 *   size field
 *      4 bytes that follow
 *      1 kind of header: 0 JSON, 1 compact
 *      3 size of the header
 *      n header, then the body
 */

/** Bytes in front of the header. */
export const FRAME_PREFIX_BYTES = 8;
/** Of a whole frame: clients hang up on more. */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Has room for 32 KiB of properties, of which JSON may write each byte as six. */
const HEADER_BYTES_MAX = 256 * 1024;
const COMPACT_FIXED_BYTES = 21;
/** A piece of a text keeps all of it alive. */
const SHARED_TEXT_BYTES_MAX = 512;
/** So few are written sooner by a loop than by the runtime. */
const LOOP_LENGTH_MAX = 48;

/** Bits of {@link Frame.flag}. */
export const frameFlag = { ANSWER: 1, ONE_WAY: 2 } as const;

/** Clients decide by this number what a server can do: that of RocketMQ 5.3.3. */
export const REMOTING_VERSION = 479;

/** By their number in a compact header. */
const LANGUAGES =
  'JAVA CPP DOTNET PYTHON DELPHI ERLANG RUBY OTHER HTTP GO PHP OMS RUST NODE_JS'.split(' ');

const JSON_END = `,"serializeTypeCurrentRPC":"JSON","version":${REMOTING_VERSION}}`;
const NO_BODY = Buffer.alloc(0);

/** What a request or an answer says. */
export interface FrameContent {
  readonly code: number;
  readonly remark?: string;
  readonly fields?: Readonly<Record<string, string>>;
  /** Parts follow each other without a gap. */
  readonly body?: Buffer | readonly Buffer[];
}

/** How a frame travels. */
interface Envelope {
  /** The sender's number of a request, which its answer repeats: 32 bits with a sign. */
  readonly opaque: number;
  readonly flag: number;
  /** The header is binary, not JSON. */
  readonly compact: boolean;
}

/** A frame as it came. */
export interface Frame extends Required<FrameContent>, Envelope {
  readonly language: string;
  readonly version: number;
  readonly body: Buffer;
  /** Of all of it. */
  readonly sizeBytes: number;
}

/**
 * Size of the frame that begins at `bytes[at]`, of which {@link FRAME_PREFIX_BYTES} are there.
 * @returns all its bytes, or what is wrong with it
 */
export function frameSizeBytes(bytes: Buffer, at: number): number | 'too_large' | 'malformed' {
  const sizeBytes = 4 + bytes.readUInt32BE(at);
  const headerBytes = bytes.readUIntBE(at + 5, 3);
  if (bytes[at + 4]! > 1 || FRAME_PREFIX_BYTES + headerBytes > sizeBytes) return 'malformed';
  return sizeBytes > FRAME_BYTES_MAX || headerBytes > HEADER_BYTES_MAX ? 'too_large' : sizeBytes;
}

/** Reads exactly one frame; its body is a view of `bytes`. @returns null for anything else */
export function decodeFrame(bytes: Buffer): Frame | null {
  if (bytes.length < FRAME_PREFIX_BYTES || frameSizeBytes(bytes, 0) !== bytes.length) return null;
  const bodyAt = FRAME_PREFIX_BYTES + bytes.readUIntBE(5, 3);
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
  const { code, opaque = 0, flag = 0, version, language, remark, extFields } = header ?? {};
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

function isInt32(value: unknown): value is number {
  return typeof value === 'number' && (value | 0) === value;
}

function decodeCompact(bytes: Buffer, bodyAt: number): Frame | null {
  if (bodyAt < FRAME_PREFIX_BYTES + COMPACT_FIXED_BYTES) return null;
  const remarkEnd = 25 + bytes.readUInt32BE(21);
  let at = remarkEnd + 4;
  if (at > bodyAt || at + bytes.readUInt32BE(remarkEnd) !== bodyAt) return null;
  const fields: Record<string, string> = {};
  // Mostly a byte is a character: then all texts are cut out of one.
  const whole = bodyAt <= SHARED_TEXT_BYTES_MAX ? bytes.toString('latin1', 0, bodyAt) : '';
  const text = (from: number, end: number): string => {
    let bits = whole === '' ? 0x80 : 0;
    for (let i = from; i < end && bits < 0x80; i++) bits |= bytes[i]!;
    return bits < 0x80 ? whole.slice(from, end) : bytes.toString('utf8', from, end);
  };
  while (at < bodyAt) {
    if (at + 2 > bodyAt) return null;
    const nameEnd = at + 2 + bytes.readUInt16BE(at);
    if (nameEnd + 4 > bodyAt) return null;
    const end = nameEnd + 4 + bytes.readUInt32BE(nameEnd);
    if (end > bodyAt) return null;
    fields[text(at + 2, nameEnd)] = text(nameEnd + 4, end);
    at = end;
  }
  return {
    code: bytes.readInt16BE(8),
    language: LANGUAGES[bytes[10]!] ?? 'OTHER',
    version: bytes.readInt16BE(11),
    opaque: bytes.readInt32BE(13),
    flag: bytes.readInt32BE(17),
    remark: text(25, remarkEnd),
    fields,
    body: bytes.subarray(bodyAt),
    compact: true,
    sizeBytes: bytes.length,
  };
}

/**
 * Writes a frame, in the name of Java: old clients know no newer language.
 * @param envelope left out: for a frame that brokers hand to each other
 * @returns a Buffer of its own
 */
export function encodeFrame(
  content: FrameContent,
  envelope: Envelope = { opaque: 0, flag: 0, compact: false },
): Buffer {
  const header = envelope.compact
    ? compactHeader(content, envelope)
    : jsonHeader(content, envelope);
  const headerBytes = Buffer.byteLength(header);
  let at = FRAME_PREFIX_BYTES + headerBytes;
  const frame = Buffer.allocUnsafe(at + bodySizeBytes(content));
  frame.writeUInt32BE(frame.length - 4, 0);
  frame[4] = Number(envelope.compact);
  frame.writeUIntBE(headerBytes, 5, 3);
  if (typeof header === 'string') frame.write(header, FRAME_PREFIX_BYTES);
  else header.copy(frame, FRAME_PREFIX_BYTES);
  const { body = NO_BODY } = content;
  if (Buffer.isBuffer(body)) body.copy(frame, at);
  else for (const part of body) at += part.copy(frame, at);
  return frame;
}

/** Of all its parts. */
export function bodySizeBytes({ body = NO_BODY }: FrameContent): number {
  return Buffer.isBuffer(body) ? body.length : body.reduce((sum, part) => sum + part.length, 0);
}

function jsonHeader(
  { code, fields = {}, remark = '' }: FrameContent,
  { flag, opaque }: Envelope,
): string {
  const said = remark === '' ? '' : `,"remark":${JSON.stringify(remark)}`;
  return `{"code":${code},"extFields":${JSON.stringify(fields)},"flag":${flag},"language":"JAVA","opaque":${opaque}${said}${JSON_END}`;
}

function compactHeader(
  { code, fields = {}, remark = '' }: FrameContent,
  { flag, opaque }: Envelope,
): Buffer {
  let length = remark.length;
  for (const name in fields) length += 2 + name.length + fields[name]!.length;
  // A character takes three bytes at most.
  const header = Buffer.allocUnsafe(COMPACT_FIXED_BYTES + 3 * length);
  header.writeUInt16BE(code & 0xffff, 0);
  header[2] = 0;
  header.writeInt16BE(REMOTING_VERSION, 3);
  header.writeInt32BE(opaque, 5);
  header.writeInt32BE(flag, 9);
  const fieldsAt = writeSized(header, 13, 4, remark) + 4;
  let at = fieldsAt;
  for (const name in fields)
    at = writeSized(header, writeSized(header, at, 2, name), 4, fields[name]!);
  header.writeUInt32BE(at - fieldsAt, fieldsAt - 4);
  return header.subarray(0, at);
}

/** Writes a text behind its size. @returns where it ends */
function writeSized(target: Buffer, at: number, sizeFieldBytes: number, text: string): number {
  const from = at + sizeFieldBytes;
  let bits = text.length > LOOP_LENGTH_MAX ? 0x80 : 0;
  for (let i = 0; i < text.length && bits < 0x80; i++)
    bits |= target[from + i] = text.charCodeAt(i);
  const sizeBytes = bits < 0x80 ? text.length : target.write(text, from);
  return target.writeUIntBE(sizeBytes, at, sizeFieldBytes) + sizeBytes;
}

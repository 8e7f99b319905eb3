/* The texts of gRPC's header fields: content types, timeouts and messages. */

const GRPC_TYPE = 'application/grpc';

/** `application/grpc`, with or without a subtype such as `+proto`, or parameters. */
export function isGrpcType(contentType: string): boolean {
  if (contentType === GRPC_TYPE) return true;
  if (!contentType.startsWith(GRPC_TYPE)) return false;
  const next = contentType[GRPC_TYPE.length];
  return next === '+' || next === ';';
}

/** Milliseconds by the character code of a unit; NaN for other characters. */
const UNIT_MS = new Float64Array(128).fill(NaN);
for (const [unit, ms] of Object.entries({
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}))
  UNIT_MS[unit.charCodeAt(0)] = ms;
const TIMEOUT_DIGITS_MAX = 8;
const ZERO = 0x30;
/** A timeout longer than any timer means no limit. The Java client sets centuries for Telemetry. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;

/** Parses a `grpc-timeout` to milliseconds: Infinity if practically unlimited, NaN if invalid. */
export function parseTimeoutMs(value: string): number {
  const digits = value.length - 1;
  if (digits < 1 || digits > TIMEOUT_DIGITS_MAX) return NaN;
  let count = 0;
  for (let i = 0; i < digits; i++) {
    const digit = value.charCodeAt(i) - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    count = 10 * count + digit;
  }
  const timeoutMs = count * (UNIT_MS[value.charCodeAt(digits)] ?? NaN);
  return timeoutMs > TIMEOUT_MAX_MS ? Infinity : timeoutMs;
}

/** A `grpc-timeout` of at most eight digits; rounded up, so that the server does not give up first. */
export function formatTimeout(timeoutMs: number): string {
  const wholeMs = Math.max(0, Math.ceil(timeoutMs));
  if (wholeMs < 1e8) return `${wholeMs}m`;
  return `${Math.min(99_999_999, Math.ceil(wholeMs / 1000))}S`;
}

const PLAIN_TEXT = /^[ !-$&-~]*$/;

/** Text as `grpc-message` carries it: UTF-8, with `%XX` for what is not printable ASCII and for the percent sign. */
export function encodeGrpcMessage(text: string): string {
  if (PLAIN_TEXT.test(text)) return text;
  let encoded = '';
  for (const byte of Buffer.from(text, 'utf8')) {
    const plain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    encoded += plain
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return encoded;
}

/** Decodes a `grpc-message`. A `%` that starts no valid escape is kept, as gRPC requires. */
export function decodeGrpcMessage(value: string): string {
  if (!value.includes('%')) return value;
  const bytes: number[] = [];
  for (let i = 0; i < value.length; i++) {
    const pair = value.slice(i + 1, i + 3);
    if (value[i] === '%' && /^[0-9a-fA-F]{2}$/.test(pair)) {
      bytes.push(parseInt(pair, 16));
      i += 2;
    } else {
      bytes.push(value.charCodeAt(i) & 0xff);
    }
  }
  return Buffer.from(bytes).toString('utf8');
}

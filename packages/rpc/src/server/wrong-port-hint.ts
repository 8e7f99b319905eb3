/* Answers for those who speak another protocol than this port, in their own. */

const HTTP1 = /^(?:GET|HEAD|POST|PUT|DELETE|OPTIONS|PATCH|TRACE|CONNECT) /;
const HTTP1_WORD_MAX = 8;

/**
 * The classic protocol of RocketMQ: size of what follows (4), kind of header (1), its size (3), header, body. The header
 * is JSON or binary, and has the number that the answer must repeat, `opaque`.
 */
const REMOTING_PREFIX_BYTES = 8;
const REMOTING_HEADER_BYTES_MAX = 4096;
const JSON_HEADER = 0;
const BINARY_HEADER = 1;
const BINARY_OPAQUE_AT = 5;
const SYSTEM_ERROR = 1;
const IS_RESPONSE = 1;

/**
 * What a stranger reads that began with `seen`.
 * @param directions where to go instead, in sentences
 * @returns null = no protocol that we know; 'partial' = it may be one, and more has to come
 */
export function wrongPortResponse(seen: Buffer, hint: string): Buffer | 'partial' | null {
  const word = seen.toString('latin1', 0, HTTP1_WORD_MAX);
  if (HTTP1.test(word)) return http1Response(hint);
  if (/^[A-Z]+$/.test(word) && word.length < HTTP1_WORD_MAX) return 'partial';
  return remotingResponse(seen, hint);
}

function http1Response(hint: string): Buffer {
  const body = Buffer.from(`${hint}\n`);
  const head = [
    'HTTP/1.1 421 Misdirected Request',
    'content-type: text/plain; charset=utf-8',
    `content-length: ${body.length}`,
    'connection: close',
  ];
  return Buffer.concat([Buffer.from(`${head.join('\r\n')}\r\n\r\n`), body]);
}

function remotingResponse(seen: Buffer, hint: string): Buffer | 'partial' | null {
  // All sizes are far below 16 MiB, so the first byte alone tells it from text.
  if (seen[0] !== 0) return null;
  if (seen.length < REMOTING_PREFIX_BYTES) return 'partial';
  const kind = seen[4];
  const headerBytes = seen.readUIntBE(5, 3);
  const fits = headerBytes + 4 <= seen.readUInt32BE(0) && headerBytes <= REMOTING_HEADER_BYTES_MAX;
  if (!fits || (kind !== JSON_HEADER && kind !== BINARY_HEADER)) return null;
  if (seen.length < REMOTING_PREFIX_BYTES + headerBytes) return 'partial';
  const header = seen.subarray(REMOTING_PREFIX_BYTES, REMOTING_PREFIX_BYTES + headerBytes);
  const opaque = kind === JSON_HEADER ? opaqueInJson(header) : opaqueInBinary(header);
  if (opaque === null) return null;
  const response = Buffer.from(
    JSON.stringify({
      code: SYSTEM_ERROR,
      flag: IS_RESPONSE,
      language: 'OTHER',
      opaque,
      remark: hint,
      serializeTypeCurrentRPC: 'JSON',
      version: 0,
    }),
  );
  const prefix = Buffer.alloc(REMOTING_PREFIX_BYTES);
  prefix.writeUInt32BE(4 + response.length, 0);
  prefix.writeUInt32BE(response.length, 4);
  return Buffer.concat([prefix, response]);
}

function opaqueInJson(header: Buffer): number | null {
  try {
    const { opaque } = JSON.parse(header.toString()) as { readonly opaque?: unknown };
    return typeof opaque === 'number' ? opaque : null;
  } catch {
    return null;
  }
}

function opaqueInBinary(header: Buffer): number | null {
  return header.length < BINARY_OPAQUE_AT + 4 ? null : header.readInt32BE(BINARY_OPAQUE_AT);
}

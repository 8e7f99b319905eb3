/* Tells an HTTP/1 or remoting client, in its own protocol, that it connected to the wrong port. */

import {
  decodeFrameStart,
  encodeFrame,
  FRAME_PREFIX_BYTES,
  frameFlag,
  frameSizeBytes,
  headerSizeBytes,
} from '../remoting/frame.js';

const HTTP1 = /^(?:GET|HEAD|POST|PUT|DELETE|OPTIONS|PATCH|TRACE|CONNECT) /;
const HTTP1_WORD_MAX = 8;

/** Limits how many bytes are buffered for a client that is about to be disconnected. */
const REMOTING_HEADER_BYTES_MAX = 4096;
const SYSTEM_ERROR = 1;

/**
 * Builds the response for a connection whose first bytes are `seen`.
 *
 * @param hint sentences that name the right port
 * @returns null for an unknown protocol; 'partial' when more bytes are needed to decide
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
  // A frame is smaller than 16 MiB, so its first byte is 0, unlike that of a text protocol.
  if (seen[0] !== 0) return null;
  if (seen.length < FRAME_PREFIX_BYTES) return 'partial';
  const headerBytes = headerSizeBytes(seen, 0);
  if (typeof frameSizeBytes(seen, 0) !== 'number' || headerBytes > REMOTING_HEADER_BYTES_MAX)
    return null;
  if (seen.length < FRAME_PREFIX_BYTES + headerBytes) return 'partial';
  const request = decodeFrameStart(seen);
  if (request === null) return null;
  return encodeFrame(
    { code: SYSTEM_ERROR, remark: hint },
    { opaque: request.opaque, flag: frameFlag.RESPONSE, compact: false },
  );
}

import { deflateSync, inflateSync, unzipSync } from 'node:zlib';
import { crc32 } from '@raftmq/base';
import { bodyCrc } from '../model/body-digest.js';
import { protocolLimits } from '../model/limits.js';
import {
  storedBody,
  storedBodySizeBytes,
  storedBodyStart,
  storedSysFlag,
} from './stored-fields.js';
import { sysFlag } from './stored-message.js';

/*
 * Remoting producers compress large bodies with zlib and gRPC producers with gzip, and neither kind
 * of consumer reads the other format. A body is stored as received, and recompressed for consumers
 * of the other protocol. A body that cannot be decompressed within the limit is delivered
 * unchanged.
 */

const DECOMPRESSION = { maxOutputLength: 4 * protocolLimits.bodySizeBytesMax };
const GZIP_HEAD = Buffer.from('1f8b08000000000000ff', 'hex');
const COMPRESSION_BITS = sysFlag.COMPRESSED | sysFlag.COMPRESSION_MASK;

/** Whether gRPC consumers get a recompressed body instead of the stored bytes. */
export function isRecompressedForGrpc(record: Buffer): boolean {
  return (
    (storedSysFlag(record) & COMPRESSION_BITS) === (sysFlag.COMPRESSED | sysFlag.COMPRESSION_ZLIB)
  );
}

/** The body of a record for gRPC consumers: a view, unless it was compressed with zlib. */
export function bodyForGrpc(record: Buffer): Buffer {
  const body = storedBody(record);
  if (!isRecompressedForGrpc(record)) return body;
  try {
    // zlib and gzip wrap the same deflate stream; only the header and the checksum differ.
    const plain = inflateSync(body, DECOMPRESSION);
    const tail = Buffer.allocUnsafe(8);
    tail.writeUInt32LE(crc32(plain) >>> 0, 0);
    tail.writeUInt32LE(plain.length, 4);
    return Buffer.concat([GZIP_HEAD, body.subarray(2, -4), tail]);
  } catch {
    return body;
  }
}

/** A record for remoting consumers: unchanged, unless its body was compressed with gzip. */
export function recordForRemoting(record: Buffer): Buffer {
  const flags = storedSysFlag(record);
  if ((flags & COMPRESSION_BITS) !== sysFlag.COMPRESSED) return record;
  let body = storedBody(record);
  let newFlags = flags | sysFlag.COMPRESSION_ZLIB;
  try {
    body = deflateSync(unzipSync(body, DECOMPRESSION));
  } catch {
    // A remoting client that fails to decompress a body silently drops the rest of the response.
    newFlags = flags & ~sysFlag.COMPRESSED;
  }
  const bodyAt = storedBodyStart(record);
  const copy = Buffer.concat([
    record.subarray(0, bodyAt),
    body,
    record.subarray(bodyAt + storedBodySizeBytes(record)),
  ]);
  copy.writeInt32BE(copy.length, 0);
  copy.writeInt32BE(bodyCrc(body), 8);
  copy.writeInt32BE(newFlags, 36);
  copy.writeInt32BE(body.length, bodyAt - 4);
  return copy;
}

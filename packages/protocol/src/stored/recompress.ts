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
 * Classic producers pack large bodies with zlib, those of version 5 with gzip, and neither kind of consumer reads the other. A
 * body is stored as it came, and repacked for whoever reads by the other protocol. One that cannot be unpacked within the limit
 * goes out as it is, and the consumer says so.
 */

const DECOMPRESSION = { maxOutputLength: 4 * protocolLimits.bodySizeBytesMax };
const GZIP_HEAD = Buffer.from('1f8b08000000000000ff', 'hex');
const COMPRESSION_BITS = sysFlag.COMPRESSED | sysFlag.COMPRESSION_MASK;

/** Whether consumers of version 5 get other bytes than those of the stored body. */
export function isRecompressedForGrpc(record: Buffer): boolean {
  return (
    (storedSysFlag(record) & COMPRESSION_BITS) === (sysFlag.COMPRESSED | sysFlag.COMPRESSION_ZLIB)
  );
}

/** The body of a record for consumers of version 5; a view, unless it was packed with zlib. */
export function bodyForGrpc(record: Buffer): Buffer {
  const body = storedBody(record);
  if (!isRecompressedForGrpc(record)) return body;
  try {
    // Both wrap the same stream; only their checksums differ.
    const plain = inflateSync(body, DECOMPRESSION);
    const tail = Buffer.allocUnsafe(8);
    tail.writeUInt32LE(crc32(plain) >>> 0, 0);
    tail.writeUInt32LE(plain.length, 4);
    return Buffer.concat([GZIP_HEAD, body.subarray(2, -4), tail]);
  } catch {
    return body;
  }
}

/** A record for classic consumers: itself, unless its body was packed with gzip. */
export function recordForRemoting(record: Buffer): Buffer {
  const flags = storedSysFlag(record);
  if ((flags & COMPRESSION_BITS) !== sysFlag.COMPRESSED) return record;
  let body = storedBody(record);
  let newFlags = flags | sysFlag.COMPRESSION_ZLIB;
  try {
    body = deflateSync(unzipSync(body, DECOMPRESSION));
  } catch {
    // A classic client that fails to unpack a body drops the rest of the answer without a word.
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

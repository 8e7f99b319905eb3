import { hash } from 'node:crypto';
import { crc32 } from '@raftmq/base';
import { type BodyDigest, digestType } from './message.js';

/** The body checksum of a stored message: CRC32 without its top bit. */
export function bodyCrc(body: Buffer): number {
  return crc32(body) & 0x7fffffff;
}

/**
 * Verifies a body against its digest. MD5 and SHA1 are hex in either case. A CRC32 is decimal (the
 * Node.js SDK), or hex with or without leading zeros (all other SDKs).
 *
 * @returns false for a wrong or unreadable checksum, and for an unknown digest type
 */
export function bodyMatchesDigest(body: Buffer, digest: BodyDigest): boolean {
  const checksum = digest.checksum;
  switch (digest.type) {
    case digestType.MD5:
      return hash('md5', body, 'hex') === checksum.toLowerCase();
    case digestType.SHA1:
      return hash('sha1', body, 'hex') === checksum.toLowerCase();
    case digestType.CRC32: {
      const crc = crc32(body);
      if (/^\d{1,10}$/.test(checksum) && Number(checksum) === crc) return true;
      return /^[0-9a-fA-F]{1,8}$/.test(checksum) && parseInt(checksum, 16) === crc;
    }
    case digestType.STORED_CRC32:
      return parseInt(checksum, 16) === bodyCrc(body);
    default:
      return false;
  }
}

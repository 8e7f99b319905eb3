/*
 * HMAC-SHA1 for the signature of every remoting request. Creating an `Hmac` object costs several
 * times more than hashing a small request, so small inputs use the definition of RFC 2104 with two
 * one-shot hashes: H((key ^ opad) || H((key ^ ipad) || input)).
 */

import { createHmac, hash } from 'node:crypto';

const BLOCK_BYTES = 64;
const DIGEST_BYTES = 20;
const INNER_PAD = 0x36;
const OUTER_PAD = 0x5c;
/** Above this size, the copy costs as much as the object. */
const INPUT_BYTES_MAX = 16 * 1024;
/** A UTF-16 code unit takes at most this many bytes in UTF-8. */
const UNIT_BYTES_MAX = 3;

const inner = Buffer.alloc(BLOCK_BYTES + INPUT_BYTES_MAX);
const outer = Buffer.alloc(BLOCK_BYTES + DIGEST_BYTES);

/**
 * Signs `text` followed by `body`. `key` and `text` are encoded as UTF-8.
 *
 * @returns the digest in base64
 */
export function hmacSha1(key: string, text: string, body: Buffer): string {
  const isSmall = UNIT_BYTES_MAX * text.length + body.length <= INPUT_BYTES_MAX;
  if (!isSmall || Buffer.byteLength(key) > BLOCK_BYTES)
    return createHmac('sha1', key).update(text).update(body).digest('base64');
  const keyBytes = inner.write(key);
  for (let i = 0; i < BLOCK_BYTES; i++) {
    const byte = i < keyBytes ? inner[i]! : 0;
    inner[i] = byte ^ INNER_PAD;
    outer[i] = byte ^ OUTER_PAD;
  }
  const bodyAt = BLOCK_BYTES + inner.write(text, BLOCK_BYTES);
  inner.set(body, bodyAt);
  outer.write(
    hash('sha1', inner.subarray(0, bodyAt + body.length), 'binary'),
    BLOCK_BYTES,
    'binary',
  );
  return hash('sha1', outer, 'base64');
}

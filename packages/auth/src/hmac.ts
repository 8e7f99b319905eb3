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
const ASCII_MAX = 0x7f;
/** Above this size, the copy costs as much as the object. */
const INPUT_BYTES_MAX = 16 * 1024;
/** A UTF-16 code unit takes at most this many bytes in UTF-8. */
const UNIT_BYTES_MAX = 3;

const innerMemory = new ArrayBuffer(BLOCK_BYTES + INPUT_BYTES_MAX);
const inner = Buffer.from(innerMemory);
const outer = Buffer.alloc(BLOCK_BYTES + DIGEST_BYTES);

/**
 * Signs `text` followed by `body`. `key` and `text` are encoded as UTF-8.
 *
 * @returns the digest in base64
 */
export function hmacSha1(key: string, text: string, body: Buffer): string {
  const isSmall = UNIT_BYTES_MAX * text.length + body.length <= INPUT_BYTES_MAX;
  if (!isSmall || !writePads(key))
    return createHmac('sha1', key).update(text).update(body).digest('base64');
  const bodyAt = BLOCK_BYTES + inner.write(text, BLOCK_BYTES);
  inner.set(body, bodyAt);
  const input = new Uint8Array(innerMemory, 0, bodyAt + body.length);
  const digest = hash('sha1', input, 'binary');
  for (let i = 0; i < DIGEST_BYTES; i++) outer[BLOCK_BYTES + i] = digest.charCodeAt(i);
  return hash('sha1', outer, 'base64');
}

/** Writes the first block of both hashes. Returns false unless the key is ASCII and fits in it. */
function writePads(key: string): boolean {
  if (key.length > BLOCK_BYTES) return false;
  for (let i = 0; i < BLOCK_BYTES; i++) {
    const byte = i < key.length ? key.charCodeAt(i) : 0;
    if (byte > ASCII_MAX) return false;
    inner[i] = byte ^ INNER_PAD;
    outer[i] = byte ^ OUTER_PAD;
  }
  return true;
}

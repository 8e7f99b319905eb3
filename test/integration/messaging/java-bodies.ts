/* Message bodies as RocketMQ's Java remoting client compresses them. */

/** The content of the bodies in {@link java}. */
export const TEXT = 'The quick brown fox jumps over the lazy dog. '.repeat(200);
/** The system flags with which a remoting producer declares each compression. */
export const flags = { zlib: 0x301, lz4: 0x101, zstd: 0x201 } as const;
const base64 = (...parts: string[]): Buffer => Buffer.from(parts.join(''), 'base64');

/** {@link TEXT} from `CompressorFactory` of the Java client 5.5.0, at level 5. */
export const java = {
  zlib: base64(
    'eF7tyssRgjAUAMBWXgVUkwZAg38D0ahQvbTBzJ530znH3C6HWwy1fJ8xll9c22N6RfnkGu+N7/26xLGcukiyLMuyLMuy',
    'LMuyLMuyLMuyLMuyLMuyLMuyvM/8B4ZBny0=',
  ),
  lz4: base64(
    'BCJNGGBwc1sAAAD/HlRoZSBxdWljayBicm93biBmb3gganVtcHMgb3ZlciB0aGUgbGF6eSBkb2cuIC0A////////////',
    '//////////////////////////////////8GUGRvZy4gAAAAAA==',
  ),
  zstd: base64(
    'KLUv/QBYtAEA1AJUaGUgcXVpY2sgYnJvd24gZm94IGp1bXBzIG92ZXIgdGhlIGxhenkgZG9nLiABAMUXkFdlAQAA',
  ),
  /** From `Zstd.compress` of zstd-jni, which writes the content size. */
  sizedZstd: base64(
    'KLUv/WAoIrUBANQCVGhlIHF1aWNrIGJyb3duIGZveCBqdW1wcyBvdmVyIHRoZSBsYXp5IGRvZy4gAQDFF5BXZQ==',
  ),
  /** One MiB of zeros. */
  zstdMib: base64('KLUv/QBYVAAAEAAAAQD7/znAAgIAEAACABAAAgAQAAIAEAACABAAAgAQAAIAEAABAAA='),
};

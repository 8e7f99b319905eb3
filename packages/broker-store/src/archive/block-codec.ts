import * as zlib from 'node:zlib';
import { concatBytes, heapAllocator } from '@raftmq/base';
import type * as Zstd from 'zstddec' with { 'resolution-mode': 'import' };

/** The index of a codec is its number in the file. */
const CODECS = ['none', 'deflate', 'zstd'] as const;
export type Codec = (typeof CODECS)[number];

/** Below this size, a call of the compressor costs more than it saves. */
const COMPRESSED_BYTES_MIN = 256;
const CODEC_OVERHEAD_BYTES = 256;
const ZSTD_LEVEL_PARAMETER = 100;

type Convert = (bytes: Buffer, options: object) => Buffer;
/** Node.js has these from 22.15 on. */
const native = zlib as { zstdCompressSync?: Convert; zstdDecompressSync?: Convert };
let decoder: Zstd.ZSTDDecoder | undefined;

/** The best codec that this version of Node.js can write. */
export const defaultCodec: Codec = native.zstdCompressSync === undefined ? 'deflate' : 'zstd';

/** Returns the number of the codec, then the payload, in `memory`. */
export function encodeBlock(records: Buffer, codec: Codec, memory = heapAllocator): Buffer {
  if (codec !== 'none' && records.length >= COMPRESSED_BYTES_MIN) {
    // Even incompressible records fit in one chunk, so zlib copies nothing.
    const chunkSize = records.length + CODEC_OVERHEAD_BYTES;
    const payload =
      codec === 'zstd'
        ? native.zstdCompressSync!(records, { chunkSize, params: { [ZSTD_LEVEL_PARAMETER]: 1 } })
        : zlib.deflateRawSync(records, { chunkSize, level: 1 });
    if (payload.length < records.length)
      return concatBytes([Buffer.of(CODECS.indexOf(codec)), payload], memory);
  }
  return concatBytes([Buffer.of(0), records], memory);
}

/**
 * Decompresses a block with a verified checksum, on the calling thread.
 * @param sizeBytes the size of its records
 */
export async function decodeBlock(stored: Buffer, sizeBytes: number): Promise<Buffer> {
  const codec = CODECS[stored[0]!];
  const payload = stored.subarray(1);
  // With a spare byte, zlib allocates no second chunk.
  const options = { chunkSize: sizeBytes + 1, maxOutputLength: sizeBytes };
  if (codec === undefined) throw new Error(`a block has the unknown codec ${stored[0]}`);
  if (codec === 'none') return payload;
  if (codec === 'deflate') return zlib.inflateRawSync(payload, options);
  if (native.zstdDecompressSync !== undefined) return native.zstdDecompressSync(payload, options);
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- its types describe only the ES module
  decoder ??= new (require('zstddec') as typeof Zstd).ZSTDDecoder();
  await decoder.init();
  const records = decoder.decode(payload, sizeBytes);
  if (records.length !== sizeBytes) throw new Error('cannot decompress a Zstandard block');
  return Buffer.from(records.buffer, records.byteOffset, records.length);
}

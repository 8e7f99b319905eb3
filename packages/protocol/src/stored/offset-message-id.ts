import { readInt64, writeInt64 } from '@raftmq/base';
import { formatStoredHost, type StoredHost } from './stored-host.js';

const HEX_DIGITS = Buffer.from('0123456789ABCDEF');
const COMMA = 0x2c;

/**
 * RocketMQ's offset message id: the location of a stored message, in upper-case hex.
 *
 *   offset size field
 *        0    8 address of the broker that stored it: 4 IP, 4 port (with IPv6: 20 bytes, 16 IP, 4 port)
 *        8    8 position in that broker's commit log
 */
export function encodeOffsetMessageId(storeHost: StoredHost, position: number): string {
  return encodeOffsetMessageIds(storeHost, [position]);
}

/** The ids of the messages of a batch, with commas between them. */
export function encodeOffsetMessageIds(
  { bytes: host }: StoredHost,
  positions: readonly number[],
): string {
  const id = Buffer.allocUnsafe(host.length + 8);
  id.set(host);
  const text = Buffer.allocUnsafe(positions.length * (2 * id.length + 1));
  let at = 0;
  for (const position of positions) {
    writeInt64(id, position, host.length);
    for (let i = 0; i < id.length; i++) {
      text[at++] = HEX_DIGITS[id[i]! >> 4]!;
      text[at++] = HEX_DIGITS[id[i]! & 15]!;
    }
    text[at++] = COMMA;
  }
  return text.toString('latin1', 0, at - 1);
}

/** Decodes an offset message id; null if the text is not one. */
export function decodeOffsetMessageId(
  text: string,
): { readonly storeHost: string; readonly position: number } | null {
  if (!/^(?:[0-9A-Fa-f]{32}|[0-9A-Fa-f]{56})$/.test(text)) return null;
  const bytes = Buffer.from(text, 'hex');
  const hostSize = bytes.length - 8;
  // Real positions are below 2^53 and ports below 2^16. Anything else is another kind of id.
  if (bytes.readUInt32BE(hostSize) >= 0x20_0000 || bytes.readUInt32BE(hostSize - 4) > 65_535)
    return null;
  return {
    storeHost: formatStoredHost(bytes, 0, hostSize === 20),
    position: readInt64(bytes, hostSize),
  };
}

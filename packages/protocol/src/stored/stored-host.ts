import { isIPv4, isIPv6 } from 'node:net';
import { MqError, readInt32, readUInt16, readUInt32, tryParseHostPort } from '@raftmq/base';
import { IPv6 } from 'ipaddr.js';

/** An address as stored in a record: 4 or 16 bytes of IP, then the port as a 32-bit number. */
export interface StoredHost {
  /** 8 bytes, or 20 with IPv6. */
  readonly bytes: Buffer;
  readonly ipv6: boolean;
}

/** 0.0.0.0:0, for "not known". */
export const UNKNOWN_HOST: StoredHost = { bytes: Buffer.alloc(8), ipv6: false };

/**
 * Reads `1.2.3.4:10911` or `[::1]:10911`.
 *
 * @throws MqError BAD_REQUEST when it is no literal address with a port from 0 to 65535
 */
export function parseStoredHost(text: string): StoredHost {
  const address = tryParseHostPort(text, { allowPortZero: true });
  if (address !== null) {
    const { host, port } = address;
    if (isIPv4(host) && !text.startsWith('['))
      return hostOf(host.split('.').map(Number), port, false);
    if (isIPv6(host) && !host.includes('%')) return hostOf(ipv6Bytes(host), port, true);
  }
  throw new MqError(
    'BAD_REQUEST',
    `invalid IP address and port "${text}"; write 1.2.3.4:10911 or [::1]:10911`,
  );
}

function hostOf(ip: readonly number[], port: number, ipv6: boolean): StoredHost {
  const bytes = Buffer.from([...ip, 0, 0, port >>> 8, port & 0xff]);
  return { bytes, ipv6 };
}

function ipv6Bytes(text: string): number[] {
  // ipaddr.js reads `::1.2.3.4` as `::ffff:1.2.3.4`, which is another address (RFC 4291, 2.5.5).
  return IPv6.parse(text.replace(/^::(?=\d+\.)/, '0::')).toByteArray();
}

/** Caches the last address read and written, because the messages of a batch share one host. */
let lastRead: { readonly text: string; readonly host: StoredHost | null } = {
  text: '',
  host: null,
};
let lastWritten = { ip: 0, port: 0, text: '0.0.0.0:0' };

/**
 * Parses an IPv4 address and port, but only in the exact form that {@link formatStoredHost} writes.
 * Returns null quickly for host names, which most clients send.
 */
export function canonicalIpv4Host(text: string): StoredHost | null {
  if (text !== lastRead.text) lastRead = { text, host: readIpv4Host(text) };
  return lastRead.host;
}

function readIpv4Host(text: string): StoredHost | null {
  const first = text.charCodeAt(0);
  if (!(first >= 0x30 && first <= 0x39) || text.length > 21) return null;
  const match = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3}):(\d{1,5})$/.exec(text);
  if (match === null) return null;
  const port = Number(match[5]);
  const ip = [Number(match[1]), Number(match[2]), Number(match[3]), Number(match[4])];
  if (port > 65_535 || ip.some((part) => part > 255)) return null;
  const host = hostOf(ip, port, false);
  return formatStoredHost(host.bytes, 0, false) === text ? host : null;
}

/** Writes the address that starts at `bytes[at]` as `1.2.3.4:10911` or `[0:0:0:0:0:0:0:1]:10911`. */
export function formatStoredHost(bytes: Buffer, at: number, ipv6: boolean): string {
  if (!ipv6) {
    const ip = readInt32(bytes, at);
    const port = readUInt32(bytes, at + 4);
    if (ip !== lastWritten.ip || port !== lastWritten.port)
      lastWritten = {
        ip,
        port,
        text: `${bytes[at]}.${bytes[at + 1]}.${bytes[at + 2]}.${bytes[at + 3]}:${port}`,
      };
    return lastWritten.text;
  }
  const groups: string[] = [];
  for (let i = 0; i < 16; i += 2) groups.push(readUInt16(bytes, at + i).toString(16));
  return `[${groups.join(':')}]:${readUInt32(bytes, at + 16)}`;
}

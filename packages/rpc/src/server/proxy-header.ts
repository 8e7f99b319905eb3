import { isIP } from 'node:net';

/** The PROXY protocol header, with which a load balancer names the real client of a connection. */
interface ProxyHeader {
  readonly sizeBytes: number;
  /** `host:port` of the client; null for the load balancer's own connections, or if unknown. */
  readonly client: string | null;
}

/*
 * Version 1 is a line of text. Version 2 is binary: signature (12), version and command (1), family
 * (1), size (2), rest.
 */

const TEXT_START = Buffer.from('PROXY ', 'latin1');
const TEXT_BYTES_MAX = 107;
const TEXT = /^PROXY (?:UNKNOWN(?: [^\r]*)?|TCP[46] (\S+) \S+ ([0-9]{1,5}) [0-9]{1,5})\r\n/;
const SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');
const FIXED_BYTES = 16;
/** The limit on the rest: addresses, and extensions that are skipped. */
const REST_BYTES_MAX = 4 * 1024;
const LOCAL = 0x20;
const PROXY = 0x21;
/** By family: bytes of an address. Two addresses and two ports follow each other. */
const ADDRESS_BYTES = new Map([
  [0x11, 4],
  [0x21, 16],
]);

/**
 * Reads the header that a connection may begin with.
 * @returns 'partial' when it may be one and is not whole; null when it is none, or broken
 */
export function readProxyHeader(bytes: Buffer): ProxyHeader | 'partial' | null {
  if (beginsLike(bytes, TEXT_START)) return readText(bytes);
  return beginsLike(bytes, SIGNATURE) ? readBinary(bytes) : null;
}

/** Whether the bytes begin with `start`, as far as they go. */
function beginsLike(bytes: Buffer, start: Buffer): boolean {
  const size = Math.min(bytes.length, start.length);
  return bytes.compare(start, 0, size, 0, size) === 0;
}

function readText(bytes: Buffer): ProxyHeader | 'partial' | null {
  const text = bytes.toString('latin1', 0, TEXT_BYTES_MAX);
  if (!text.includes('\n')) return text.length < TEXT_BYTES_MAX ? 'partial' : null;
  const match = TEXT.exec(text);
  if (match === null) return null;
  const [{ length: sizeBytes }, host, port] = match;
  if (host === undefined) return { sizeBytes, client: null };
  return isIP(host) === 0 ? null : { sizeBytes, client: `${host}:${port}` };
}

function readBinary(bytes: Buffer): ProxyHeader | 'partial' | null {
  if (bytes.length < FIXED_BYTES) return 'partial';
  const command = bytes[12]!;
  const restBytes = bytes.readUInt16BE(14);
  if ((command !== LOCAL && command !== PROXY) || restBytes > REST_BYTES_MAX) return null;
  const sizeBytes = FIXED_BYTES + restBytes;
  if (bytes.length < sizeBytes) return 'partial';
  const addressBytes = ADDRESS_BYTES.get(bytes[13]!);
  if (command === LOCAL || addressBytes === undefined) return { sizeBytes, client: null };
  if (restBytes < 2 * addressBytes + 4) return null;
  const address = bytes.subarray(FIXED_BYTES, FIXED_BYTES + addressBytes);
  const port = bytes.readUInt16BE(FIXED_BYTES + 2 * addressBytes);
  return { sizeBytes, client: `${addressText(address)}:${port}` };
}

function addressText(address: Buffer): string {
  if (address.length === 4) return address.join('.');
  return address.toString('hex').match(/.{4}/g)!.join(':');
}

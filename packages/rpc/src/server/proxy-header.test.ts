import { expect, test } from '@jest/globals';
import { readProxyHeader } from './proxy-header.js';

/** Version 2: command, family, and what follows. */
const binary = (command: number, family: number, rest: Buffer): Buffer => {
  const size = Buffer.from([rest.length >> 8, rest.length & 0xff]);
  const signature = Buffer.from('0d0a0d0a000d0a515549540a', 'hex');
  return Buffer.concat([signature, Buffer.from([command, family]), size, rest]);
};
const ipv4 = Buffer.from([203, 0, 113, 7, 10, 0, 0, 1, 0x30, 0x39, 0x1f, 0x91]);
const ipv6 = Buffer.concat([
  Buffer.from('20010db8000000000000000000000007', 'hex'),
  Buffer.alloc(16),
  Buffer.from([0x30, 0x39, 0x1f, 0x91]),
]);

test.each<[string, Buffer | string, string | null]>([
  ['text, IPv4', 'PROXY TCP4 203.0.113.7 10.0.0.1 12345 8081\r\n', '203.0.113.7:12345'],
  ['text, IPv6', 'PROXY TCP6 2001:db8::7 ::1 12345 8081\r\n', '2001:db8::7:12345'],
  ['text of a balancer that does not know', 'PROXY UNKNOWN\r\n', null],
  ['binary, IPv4', binary(0x21, 0x11, ipv4), '203.0.113.7:12345'],
  [
    'binary with an extension',
    binary(0x21, 0x11, Buffer.concat([ipv4, Buffer.alloc(90)])),
    '203.0.113.7:12345',
  ],
  ['binary, IPv6', binary(0x21, 0x21, ipv6), '2001:0db8:0000:0000:0000:0000:0000:0007:12345'],
  ['a health check of the balancer', binary(0x20, 0, Buffer.alloc(0)), null],
])('%s', (_what, header, client) => {
  const bytes = Buffer.from(header);
  const expected = { sizeBytes: bytes.length, client };
  expect(readProxyHeader(Buffer.concat([bytes, Buffer.from('PRI *')]))).toEqual(expected);
  for (let size = 0; size < bytes.length; size++) {
    expect(readProxyHeader(bytes.subarray(0, size))).toBe('partial');
  }
});

test.each<[string, Buffer | string]>([
  ['HTTP/2', 'PRI * HTTP/2.0\r\n'],
  ['TLS', '\x16\x03\x01'],
  ['a name for an address', 'PROXY TCP4 localhost 10.0.0.1 12345 8081\r\n'],
  ['a line without end', 'PROXY TCP4 ' + '1'.repeat(200)],
  ['an unknown command', binary(0x22, 0x11, ipv4)],
  ['addresses that are cut off', binary(0x21, 0x21, ipv4)],
  ['an oversized header', binary(0x21, 0x11, Buffer.alloc(5_000))],
])('%s is not a PROXY header', (_what, bytes) => {
  expect(readProxyHeader(Buffer.from(bytes))).toBeNull();
});

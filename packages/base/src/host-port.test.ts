import { expect, test } from '@jest/globals';
import { formatHostPort, parseHostPort, tryParseHostPort } from './host-port.js';

test.each([
  ['a.b:1', 'a.b', 1],
  ['10.1.2.3:80', '10.1.2.3', 80],
  ['broker_a-0.mq.svc.:8081', 'broker_a-0.mq.svc.', 8081],
  ['消息.example:8081', '消息.example', 8081],
  ['[::1]:65535', '::1', 65_535],
  ['[::ffff:10.1.2.3]:1', '::ffff:10.1.2.3', 1],
  ['[fe80::1%br_0-a]:1', 'fe80::1%br_0-a', 1],
])('parses and formats %s', (address, host, port) => {
  expect(parseHostPort(address)).toEqual({ host, port });
  expect(formatHostPort(host, port)).toBe(address);
});

test.each([
  ['', 'the port is missing'],
  ['nohost', 'the port is missing'],
  ['[::1]', 'the port is missing'],
  ['a:', 'the port must be a number from 1 to 65535'],
  ['a:0', 'the port must be a number from 1 to 65535'],
  ['a:65536', 'the port must be a number from 1 to 65535'],
  ['a:1e3', 'the port must be a number from 1 to 65535'],
  ['a:1\n', 'the port must be a number from 1 to 65535'],
  [':1', 'the host is missing'],
  ['[]:1', 'the host is missing'],
  ['a b:1', 'the host is not a name or an IP address'],
  ['a:b:1', 'the host is not a name or an IP address'],
  ['[::1:1', 'the host is not a name or an IP address'],
  ['http://a:1', 'the host is not a name or an IP address'],
  ['::1:8081', 'an IPv6 host needs brackets'],
])('rejects %j: %s', (address, reason) => {
  expect(tryParseHostPort(address)).toBeNull();
  expect(() => parseHostPort(address)).toThrow(`invalid address "${address}": ${reason}; write`);
});

test('accepts port 0 and an IPv6 host without brackets on request', () => {
  expect(parseHostPort('a:0', { allowPortZero: true })).toEqual({ host: 'a', port: 0 });
  const options = { allowUnbracketedIpv6: true };
  expect(parseHostPort('::1:8081', options)).toEqual({ host: '::1', port: 8081 });
  expect(tryParseHostPort('a:b:1', options)).toBeNull();
});

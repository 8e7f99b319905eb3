import { expect, test } from '@jest/globals';
import { formatStoredHost, parseStoredHost } from './stored-host.js';

test.each([
  ['::', '0:0:0:0:0:0:0:0'],
  ['1::', '1:0:0:0:0:0:0:0'],
  ['2001:DB8::00a', '2001:db8:0:0:0:0:0:a'],
  ['1:2:3:4:5:6:7::', '1:2:3:4:5:6:7:0'],
  ['::2:3:4:5:6:7:8', '0:2:3:4:5:6:7:8'],
  ['::1.2.3.4', '0:0:0:0:0:0:102:304'],
  ['::ffff:1.2.3.4', '0:0:0:0:0:ffff:102:304'],
  ['1:2:3:4:5:6:1.2.3.4', '1:2:3:4:5:6:102:304'],
])('the IPv6 address %s is stored as %s', (text, stored) => {
  const { bytes, ipv6 } = parseStoredHost(`[${text}]:10911`);
  expect([bytes.length, ipv6]).toEqual([20, true]);
  expect(formatStoredHost(bytes, 0, true)).toBe(`[${stored}]:10911`);
});

import { BlockList, isIPv4 } from 'node:net';
import { expect, test } from '@jest/globals';
import { AddressRanges } from './address-ranges.js';

test.each([
  ['10.1.255.1', true],
  ['::ffff:10.1.0.1', true],
  ['10.2.0.1', false],
  ['192.0.2.7', true],
  ['192.0.2.8', false],
  ['fd00::1', true],
  ['::1', false],
  ['', false],
])('address "%s" is trusted: %s', (address, expected) => {
  expect(new AddressRanges(['10.1.0.0/16', '192.0.2.7', 'fd00::/8']).has(address)).toBe(expected);
});

test('matches like net.BlockList, with every prefix length', () => {
  const addresses =
    `0.0.0.0 10.1.2.3 10.1.130.3 255.255.255.255 :: ::1 1:: ::ffff:10.1.2.4 ::FFFF:a01:203
    ::10.1.2.3 fe80::1%eth0 fe80::1:0 1:2:3:4:5:6:7:8 1:2:3:4:5:6:7:: 1:2::7:8 1:2:3:4:5:6:1.2.3.4`.split(
      /\s+/,
    );
  const familyOf = (address: string) => (isIPv4(address) ? 'ipv4' : 'ipv6');
  const probes = [...addresses, '', 'localhost'];
  for (const network of addresses) {
    for (let bits = 0; bits <= (isIPv4(network) ? 32 : 128); bits++) {
      const range = `${network}/${bits}`;
      const list = new BlockList();
      const ranges = new AddressRanges([range]);
      list.addSubnet(network, bits, familyOf(network));
      expect([range, probes.filter((one) => ranges.has(one))]).toEqual([
        range,
        probes.filter((one) => list.check(one, familyOf(one))),
      ]);
    }
  }
});

import { BlockList, isIP } from 'node:net';

/** A set of IP addresses, such as the trusted load balancers or the `sourceIps` of an ACL. */
export class AddressRanges {
  readonly #list = new BlockList();

  /**
   * @param ranges IP addresses, or CIDR ranges such as `10.0.0.0/8`
   * @throws Error for any other text
   */
  constructor(ranges: readonly string[]) {
    for (const range of ranges) {
      const [, address = '', prefix] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(range) ?? [];
      const bits = isIP(address) === 4 ? 32 : 128;
      if (isIP(address) === 0 || Number(prefix ?? bits) > bits)
        throw new Error(`must list IP addresses or CIDR ranges, and "${range}" is neither`);
      this.#list.addSubnet(address, Number(prefix ?? bits), familyOf(address));
    }
  }

  /** An IPv4 range also matches the IPv4-mapped addresses of a dual-stack socket. */
  has(address: string): boolean {
    return this.#list.check(address, familyOf(address));
  }
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6';
}

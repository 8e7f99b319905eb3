import { isIP } from 'node:net';

/** The eight 16-bit groups of an IPv6 address. An IPv4 address has its IPv4-mapped form. */
type Groups = readonly number[];

const MAPPED = [0, 0, 0, 0, 0, 0xffff];

/** An evaluation of an ACL looks for one address in many sets. */
let last: { readonly address: string; readonly groups: Groups | null } | null = null;

/**
 * A set of IP addresses, such as the trusted load balancers or the `sourceIps` of an ACL. It matches
 * like `net.BlockList`, whose native objects are too slow to create for the ranges of a large ACL.
 */
export class AddressRanges {
  readonly #ranges: { readonly address: string; readonly bits: number; groups: Groups | null }[];

  /**
   * @param ranges IP addresses, or CIDR ranges such as `10.0.0.0/8`
   * @throws Error for any other text
   */
  constructor(ranges: readonly string[]) {
    this.#ranges = ranges.map((range) => {
      const [, address = '', prefix] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(range) ?? [];
      const family = isIP(address);
      const bits = prefix === undefined ? 128 : Number(prefix) + (family === 4 ? 96 : 0);
      if (family === 0 || bits > 128)
        throw new Error(`must list IP addresses or CIDR ranges, and "${range}" is neither`);
      return { address, bits, groups: null };
    });
  }

  /** An IPv4 range also matches the IPv4-mapped addresses of a dual-stack socket. */
  has(address: string): boolean {
    if (last?.address !== address)
      last = { address, groups: isIP(address) === 0 ? null : groupsOf(address) };
    const { groups } = last;
    if (groups === null) return false;
    return this.#ranges.some((range) =>
      sharePrefix(groups, (range.groups ??= groupsOf(range.address)), range.bits),
    );
  }
}

function sharePrefix(a: Groups, b: Groups, bits: number): boolean {
  for (let i = 0, left = bits; left > 0; i++, left -= 16)
    if ((a[i]! ^ b[i]!) >>> Math.max(0, 16 - left) !== 0) return false;
  return true;
}

/** @param address a valid IP address; its zone is ignored */
function groupsOf(address: string): Groups {
  const groups = address.includes(':') ? [] : [...MAPPED];
  let gapAt = 0;
  for (const part of address.replace(/%.*/, '').split(':')) {
    if (part === '') gapAt = groups.length;
    else if (!part.includes('.')) groups.push(parseInt(part, 16));
    else {
      const value = part.split('.').reduce((high, byte) => high * 256 + Number(byte), 0);
      groups.push(value >>> 16, value & 0xffff);
    }
  }
  const gap = 8 - groups.length;
  while (groups.length < 8) groups.push(0);
  for (let i = 7; i >= gapAt; i--) groups[i] = i - gap >= gapAt ? groups[i - gap]! : 0;
  return groups;
}

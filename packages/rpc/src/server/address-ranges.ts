import { isIP } from 'node:net';

/** The eight 16-bit groups of an IPv6 address. An IPv4 address has its IPv4-mapped form. */
type Groups = readonly number[];

const COLON = 0x3a;
const DOT = 0x2e;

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
      const match = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(range);
      const address = match?.[1] ?? '';
      const prefix = match?.[2];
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
  const groups = [0, 0, 0, 0, 0, address.includes(':') ? 0 : 0xffff, 0, 0];
  const end = address.includes('%') ? address.indexOf('%') : address.length;
  let count = groups[5] === 0 ? 0 : 6;
  let gapAt = 8;
  for (let at = 0, start = 0, group = 0; at <= end; at++) {
    const code = at < end ? address.charCodeAt(at) : COLON;
    if (code === DOT) {
      const bytes = address.slice(start, end).split('.');
      groups[count++] = Number(bytes[0]) * 256 + Number(bytes[1]);
      groups[count++] = Number(bytes[2]) * 256 + Number(bytes[3]);
      break;
    }
    if (code === COLON) {
      if (at === start) gapAt = count;
      else groups[count++] = group;
      group = 0;
      start = at + 1;
    } else group = group * 16 + (code & 15) + (code > COLON ? 9 : 0); // A digit, A-F or a-f.
  }
  const gap = 8 - count;
  for (let i = 7; i >= gapAt; i--) groups[i] = i - gap >= gapAt ? groups[i - gap]! : 0;
  return groups;
}

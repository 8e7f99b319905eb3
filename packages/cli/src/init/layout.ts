/* Which services run on which host. `cluster.json` stores a `Layout`. */
import { isIP, isIPv4 } from 'node:net';
import { formatHostPort } from '@raftmq/base';
import { UsageError } from '../command.js';
import { NODE_NAME } from './certificates.js';

export const PORTS = {
  namesrv: 9876,
  grpc: 8081,
  raft: 10912,
  witness: 10922,
  console: 8080,
} as const;
const MAX_NODE_ID = 31;
/** The last label starts with a letter, so that a mistyped IP address is not a name. */
const HOST_NAME = /^(?=.{1,253}$)([a-z\d][a-z\d-]{0,62}\.)*[a-z][a-z\d-]{0,62}$/;
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/;

/** A host with any services. It has a directory, and runs at most one broker and one witness. */
export interface Machine {
  readonly address: string;
}

/** A host that runs a broker. */
export interface Host extends Machine {
  readonly brokerGroup: string;
  readonly nodeId: number;
  /** Its broker joins a running broker group. */
  readonly joins: boolean;
  /** One of the cluster's first hosts, which also run a NameServer and the console. */
  readonly isInitial: boolean;
  /** The address of the lost host that this one has replaced. */
  readonly replaces?: string;
  /** The operator has deleted its directory. `cluster.json` does not have this. */
  readonly isRemoved?: boolean;
}

/** The witness of a broker group. Its host may run a broker of another broker group. */
export interface Witness extends Machine {
  readonly brokerGroup: string;
  readonly nodeId: number;
  /** The witness on a lost host that this one has replaced. */
  readonly replaces?: { readonly address: string; readonly nodeId: number };
  /** The operator has deleted its `witness.yaml`. `cluster.json` does not have this. */
  readonly isRemoved?: boolean;
}

/** Clients without TLS, and clients without credentials. */
export const ADMISSIONS = ['plaintext', 'anonymous'] as const;
export type Admission = (typeof ADMISSIONS)[number];

export interface Layout {
  readonly context: string;
  /** The name of the cluster, if it is not the default. */
  readonly cluster?: string;
  /** The container image for Compose; null for systemd. */
  readonly image: string | null;
  /** Further names and addresses in every certificate. */
  readonly altNames: readonly string[];
  /** By broker group: `IP/PREFIX`. */
  readonly floatingAddresses?: Readonly<Record<string, string>>;
  /** The clients that the hosts admit for a migration, until `raftmq init secure`. */
  readonly admits?: readonly Admission[];
  /** Includes removed hosts, because a node ID is never used again. */
  readonly hosts: readonly Host[];
  /** Includes removed witnesses too. */
  readonly witnesses?: readonly Witness[];
}

/**
 * Splits lists of host names and IP addresses. The results are safe as file names and shell words.
 *
 * @throws UsageError for anything else
 */
export function parseNames(flag: string, lists: readonly string[]): string[] {
  const names = lists.flatMap((list) => list.toLowerCase().match(/[^,;\s]+/g) ?? []);
  for (const name of names) {
    const isValid = isIP(name) === 0 ? HOST_NAME.test(name) : !/^[0.:]+$|%/.test(name);
    if (!isValid || name === NODE_NAME)
      throw new UsageError(
        `--${flag} has "${name}"; give the name or IP address at which clients reach a host, without a port or a user`,
      );
  }
  return names;
}

/**
 * Plans further replicas of a broker group, or the first ones of a new broker group.
 *
 * @param options `witnesses` are those of the cluster; with `getsWitness`, the caller checks the count
 * @throws UsageError if the result would not be a valid cluster
 */
export function planHosts(
  existing: readonly Host[],
  addresses: readonly string[],
  brokerGroup: string,
  {
    witnesses = [],
    getsWitness = false,
  }: Pick<Layout, 'witnesses'> & { getsWitness?: boolean } = {},
): Host[] {
  checkName('broker-group', brokerGroup);
  checkAddresses([...existing.map(({ address }) => address), ...addresses]);
  const firstId = nextNodeId({ hosts: existing, witnesses }, brokerGroup, addresses.length);
  const fits = firstId === 0 ? [1, 3, 5].includes(addresses.length) : addresses.length > 0;
  if (!fits && !getsWitness)
    throw new UsageError(
      `--hosts has ${addresses.length} hosts; a new broker group needs 1, 3 or 5, or 2 and --witness. Add more later with "raftmq init add"`,
    );
  return addresses.map((address, index) => ({
    address,
    brokerGroup,
    nodeId: firstId + index,
    joins: firstId > 0,
    isInitial: existing.length === 0,
  }));
}

/** @throws UsageError if the broker group has fewer than `count` unused node IDs */
function nextNodeId(
  { hosts, witnesses = [] }: Pick<Layout, 'hosts' | 'witnesses'>,
  brokerGroup: string,
  count = 1,
): number {
  const used = [...hosts, ...witnesses].filter((one) => one.brokerGroup === brokerGroup);
  const next = Math.max(-1, ...used.map(({ nodeId }) => nodeId)) + 1;
  if (next + count - 1 > MAX_NODE_ID)
    throw new UsageError(`${brokerGroup} has no node IDs above ${MAX_NODE_ID}; add a broker group`);
  return next;
}

/**
 * Adds replicas, a witness or both to a broker group, which may be new.
 *
 * @throws UsageError if the result would not be a valid cluster
 */
export function withMembers(
  layout: Layout,
  brokerGroup: string,
  addresses: readonly string[],
  witnessAddress?: string,
): Layout {
  const { witnesses = [] } = layout;
  const present = witnessOf(layout, brokerGroup);
  if (present !== undefined)
    throw new UsageError(
      `${brokerGroup} has a witness on ${present.address}, so it takes no further member. For a lost host, run "raftmq init replace". Otherwise run "raftmq raft remove ${brokerGroup} ${present.nodeId}", and delete the files of that witness`,
    );
  const getsWitness = witnessAddress !== undefined;
  const added = planHosts(layout.hosts, addresses, brokerGroup, { witnesses, getsWitness });
  const removed = [...layout.hosts, ...witnesses].find(
    ({ address, isRemoved }) =>
      isRemoved === true && (address === witnessAddress || addresses.includes(address)),
  );
  if (removed !== undefined)
    throw new UsageError(
      `${removed.address} was removed from ${removed.brokerGroup}, and may still have its data; use another address`,
    );
  const grown = { ...layout, hosts: [...layout.hosts, ...added] };
  const result = getsWitness ? withWitness(grown, brokerGroup, witnessAddress) : grown;
  checkAddresses(machinesOf(result).map(({ address }) => address));
  return result;
}

function withWitness(layout: Layout, brokerGroup: string, address: string): Layout {
  const { witnesses = [] } = layout;
  const replicas = membersOf(layout, brokerGroup);
  if (replicas.length !== 2)
    throw new UsageError(
      `--witness needs exactly 2 replicas, and ${brokerGroup} would have ${replicas.length}; correct --hosts, or omit --witness`,
    );
  if (replicas.some((host) => host.address === address))
    throw new UsageError(
      `--witness is ${address}, which runs a replica of ${brokerGroup}, so both would fail together; choose a third host, such as one of another broker group`,
    );
  const other = witnessAt(layout, { address });
  if (other !== undefined)
    throw new UsageError(
      `--witness is ${address}, which runs the witness of ${other.brokerGroup}; a host runs one witness, so choose another`,
    );
  const witness = { address, brokerGroup, nodeId: nextNodeId(layout, brokerGroup) };
  return { ...layout, witnesses: [...witnesses, witness] };
}

/** The witness of a broker group, unless it has none or it was removed. */
export function witnessOf({ witnesses }: Layout, brokerGroup: string): Witness | undefined {
  return witnesses?.find((one) => one.brokerGroup === brokerGroup && one.isRemoved !== true);
}

/** The witness that a host runs, unless it has none or it was removed. */
export function witnessAt({ witnesses }: Layout, { address }: Machine): Witness | undefined {
  return witnesses?.find((one) => one.address === address && one.isRemoved !== true);
}

/** The broker of a host; undefined if it runs only a witness. */
export function brokerAt({ hosts }: Layout, { address }: Machine): Host | undefined {
  return hosts.find((host) => host.address === address);
}

/** Each host once, including removed hosts. */
export function machinesOf({ hosts, witnesses = [] }: Layout): Machine[] {
  const addresses = new Set([...hosts, ...witnesses].map(({ address }) => address));
  return [...addresses].map((address) => ({ address }));
}

/** Whether a broker group has enough members to elect another leader. */
export function canFailOver(layout: Layout, brokerGroup: string): boolean {
  return membersOf(layout, brokerGroup).length >= 3 || witnessOf(layout, brokerGroup) !== undefined;
}

/**
 * Gives a broker group a floating address.
 *
 * @param text `IP/PREFIX`
 * @throws UsageError if the address is invalid, or cannot move between the hosts of the broker group
 */
export function withFloatingAddress(layout: Layout, brokerGroup: string, text: string): Layout {
  const refuse = (reason: string): never => {
    throw new UsageError(`cannot use the floating address "${text}": ${reason}`);
  };
  const [, address = '', prefix] = /^([\d.]+)\/([1-9]\d?)$/.exec(text) ?? [];
  if (!isIPv4(address) || Number(prefix) > 30 || LOOPBACK.test(address))
    refuse(
      "give a free IPv4 address of the hosts' subnet with its prefix length, such as 10.0.0.100/24",
    );
  const size = 2 ** (32 - Number(prefix));
  if ([0, size - 1].includes(numberOf(address) % size))
    refuse('it is the first or the last address of its subnet, which no host can have');
  const hosts = membersOf(layout, brokerGroup);
  if (
    !canFailOver(layout, brokerGroup) &&
    !Object.hasOwn(layout.floatingAddresses ?? {}, brokerGroup)
  )
    refuse(
      `${brokerGroup} has ${hosts.length} hosts, and needs at least 3, or 2 and a witness, to fail over`,
    );
  const { [brokerGroup]: before = text, ...others } = layout.floatingAddresses ?? {};
  if (before !== text) refuse(`${brokerGroup} has the floating address ${before} already`);
  const used = [
    ...machinesOf(layout).map((host) => host.address),
    ...Object.values(others).map(ipOf),
  ];
  if (used.includes(address)) refuse('the cluster uses that address already; choose a free one');
  const subnetOf = (ip: string): number => Math.floor(numberOf(ip) / size);
  // install.sh checks a host that is given by its name.
  for (const { address: ip } of hosts.filter((host) => isIP(host.address) !== 0))
    if (!isIPv4(ip) || subnetOf(ip) !== subnetOf(address))
      refuse(`the host ${ip} is not in that subnet, so the address cannot move to it`);
  return { ...layout, floatingAddresses: { ...others, [brokerGroup]: text } };
}

/** @throws UsageError if the broker group has no floating address */
export function withoutFloatingAddress(layout: Layout, brokerGroup: string): Layout {
  const all = Object.entries(layout.floatingAddresses ?? {});
  const others = all.filter(([name]) => name !== brokerGroup);
  if (others.length === all.length)
    throw new UsageError(`${brokerGroup} has no floating address; check --broker-group`);
  return { ...layout, floatingAddresses: Object.fromEntries(others) };
}

function numberOf(ipv4: string): number {
  return ipv4.split('.').reduce((sum, part) => 256 * sum + Number(part), 0);
}

/** The hosts of a broker group, without those that were removed. */
export function membersOf({ hosts }: Layout, brokerGroup: string): Host[] {
  return hosts.filter((host) => host.brokerGroup === brokerGroup && host.isRemoved !== true);
}

/** The IP address in `IP/PREFIX`. */
export function ipOf(floatingAddress: string): string {
  return floatingAddress.split('/')[0]!;
}

/** `IP/PREFIX`, if the host's broker group has a floating address. */
export function floatingAddressOf(layout: Layout, { brokerGroup }: Host): string | undefined {
  return Object.hasOwn(layout.floatingAddresses ?? {}, brokerGroup)
    ? layout.floatingAddresses![brokerGroup]
    : undefined;
}

/** @throws UsageError unless it is a valid name for a cluster or a broker group */
export function checkName(flag: string, name: string): string {
  if (/^\w[\w-]{0,126}$/.test(name)) return name;
  throw new UsageError(`--${flag} is "${name}"; use letters, digits, "_" and "-"`);
}

function checkAddresses(all: readonly string[]): void {
  const repeated = all.find((address, index) => all.indexOf(address) !== index);
  if (repeated !== undefined)
    throw new UsageError(`the cluster would have the host ${repeated} twice; use another address`);
  const loopback = all.find((address) => LOOPBACK.test(address));
  if (loopback !== undefined && all.length > 1)
    throw new UsageError(
      `other hosts cannot reach ${loopback}; for several replicas on one machine, run "raftmq dev --secure"`,
    );
}

/**
 * Gives the services of a lost host to a new one. A broker keeps its node ID, and a witness gets a new
 * one. The membership of their broker groups is then in the log, so all those replicas join.
 *
 * @throws UsageError if the result would not be a valid cluster
 */
export function planReplacement(layout: Layout, lost: Machine, address: string): Layout {
  checkAddresses([...machinesOf(layout).map((host) => host.address), address]);
  const broker = brokerAt(layout, lost);
  const witness = witnessAt(layout, lost);
  const changed = [broker?.brokerGroup, witness?.brokerGroup];
  const hosts = layout.hosts.map((host) => {
    if (host === broker)
      return { ...host, address, joins: true, replaces: lost.address, isRemoved: false };
    return changed.includes(host.brokerGroup) ? { ...host, joins: true } : host;
  });
  const witnesses = layout.witnesses?.map((one) => {
    if (one !== witness) return one;
    const replaces = { address: one.address, nodeId: one.nodeId };
    return { ...one, address, nodeId: nextNodeId(layout, one.brokerGroup), replaces };
  });
  return keepingFloatingAddresses({ ...layout, hosts, ...(witnesses && { witnesses }) });
}

/** @throws UsageError if a floating address no longer fits the hosts */
export function keepingFloatingAddresses(layout: Layout): Layout {
  for (const [brokerGroup, address] of Object.entries(layout.floatingAddresses ?? {}))
    withFloatingAddress(layout, brokerGroup, address);
  return layout;
}

/** The `host:port` of a service on each initial host. */
export function serviceAddresses({ hosts }: Layout, service: keyof typeof PORTS): string[] {
  return hosts
    .filter(({ isInitial }) => isInitial)
    .map(({ address }) => formatHostPort(address, PORTS[service]));
}

/** The entry of a host in the setting `peers`. */
export function peerOf({ nodeId, address }: Host): string {
  return `${nodeId}@${formatHostPort(address, PORTS.raft)}@${formatHostPort(address, PORTS.grpc)}`;
}

/** The entry of a witness in the setting `peers`. */
export function witnessPeerOf({ nodeId, address }: Witness): string {
  return `${nodeId}@${formatHostPort(address, PORTS.witness)}@witness`;
}

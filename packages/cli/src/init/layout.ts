/* Which services run on which host. `cluster.json` stores a `Layout`. */
import { isIP, isIPv4 } from 'node:net';
import { formatHostPort } from '@raftmq/base';
import { UsageError } from '../command.js';
import { NODE_NAME } from './certificates.js';

export const PORTS = { namesrv: 9876, grpc: 8081, raft: 10912, console: 8080 } as const;
const MAX_NODE_ID = 31;
/** The last label starts with a letter, so that a mistyped IP address is not a name. */
const HOST_NAME = /^(?=.{1,253}$)([a-z\d][a-z\d-]{0,62}\.)*[a-z][a-z\d-]{0,62}$/;
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/;

export interface Host {
  readonly address: string;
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
 * @throws UsageError if the result would not be a valid cluster
 */
export function planHosts(
  existing: readonly Host[],
  addresses: readonly string[],
  brokerGroup: string,
): Host[] {
  checkName('broker-group', brokerGroup);
  checkAddresses([...existing.map(({ address }) => address), ...addresses]);
  const firstId = existing.filter((host) => host.brokerGroup === brokerGroup).length;
  if (addresses.length === 0 || (firstId === 0 && ![1, 3, 5].includes(addresses.length)))
    throw new UsageError(
      `--hosts has ${addresses.length} hosts; a new broker group needs 1, 3 or 5. Add more later with "raftmq init add"`,
    );
  if (firstId + addresses.length - 1 > MAX_NODE_ID)
    throw new UsageError(`${brokerGroup} has no node IDs above ${MAX_NODE_ID}; add a broker group`);
  return addresses.map((address, index) => ({
    address,
    brokerGroup,
    nodeId: firstId + index,
    joins: firstId > 0,
    isInitial: existing.length === 0,
  }));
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
  if (hosts.length < 3 && !Object.hasOwn(layout.floatingAddresses ?? {}, brokerGroup))
    refuse(`${brokerGroup} has ${hosts.length} hosts, and needs at least 3 to fail over`);
  const { [brokerGroup]: before = text, ...others } = layout.floatingAddresses ?? {};
  if (before !== text) refuse(`${brokerGroup} has the floating address ${before} already`);
  const used = [...layout.hosts.map((host) => host.address), ...Object.values(others).map(ipOf)];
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
 * Gives the node ID and the services of a lost host to a new one. The membership of its broker group
 * is then in the log, so all its replicas join.
 *
 * @throws UsageError if the result would not be a valid cluster
 */
export function planReplacement(layout: Layout, lost: Host, address: string): Layout {
  checkAddresses([...layout.hosts.map((host) => host.address), address]);
  const hosts = layout.hosts.map((host) => {
    if (host === lost)
      return { ...host, address, joins: true, replaces: lost.address, isRemoved: false };
    return host.brokerGroup === lost.brokerGroup ? { ...host, joins: true } : host;
  });
  return keepingFloatingAddresses({ ...layout, hosts });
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

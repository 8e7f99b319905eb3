/* The keys of `broker.conf` that only make sense together: roles, DLedger, ports, paths and ACLs. */
import { isAbsolute, join, relative } from 'node:path';
import { isLoopback } from '@raftmq/auth';
import { tryParseHostPort } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import { BROKER_KEYS, brokerDefaults, largeMessageLimits, protocolLimits } from '@raftmq/protocol';
import { type Entry } from './entries.js';
import {
  ALL_INTERFACES,
  exposureObstacles,
  LOOPBACK,
  loopbackNote,
  type Safeguard,
  type Sources,
} from './server.js';
import { Translation, type Translated } from './translation.js';
import { brokerObstacles } from './broker-obstacles.js';

type Keys = Translation<typeof brokerSettings>;

export interface BrokerConf extends Translated<typeof brokerSettings> {
  readonly adminPassword: string | undefined;
  /** The reasons why the broker must not start. */
  readonly obstacles: readonly string[];
}

const MAX_NODE_ID = 31;
const PAIR_ROLE = /^(A?SYNC_MASTER|SLAVE)$/;

/** @throws MqError CONFIG_INVALID with a line for each refused key */
export function translateBrokerConf(sources: Sources): BrokerConf {
  const keys = new Translation(brokerSettings, BROKER_KEYS, sources.entries, sources.variables);
  keys.setDefault('autoCreateTopic', true);
  keys.setDefault('dataDir', join(sources.userDirectory, 'store'));
  const { diskWarnPercent, diskRefusePercent } = keys.peek().settings;
  if (diskWarnPercent > diskRefusePercent) keys.setDefault('diskWarnPercent', diskRefusePercent);
  takePorts(keys, sources.hasProxy);
  if (keys.isTrue('enableDLegerCommitLog')) takeDLedger(keys);
  else takeRole(keys);
  takeCounts(keys);
  takePaths(keys);
  takeMetrics(keys);
  const adminPassword = takeAccess(keys);
  noteMessageSize(keys);
  const { exposure, missing } = chooseHost(keys);
  const { settings } = keys.peek();
  const obstacles = brokerObstacles(settings, exposureObstacles(settings.host, exposure, missing));
  return { ...keys.finish(obstacles), adminPassword, obstacles };
}

function noteMessageSize(keys: Keys): void {
  const { maxMessageBytes } = keys.peek().settings;
  const { bodyBytesMax } = largeMessageLimits;
  if (maxMessageBytes > bodyBytesMax)
    keys.note(
      `maxMessageSize: a body can have ${bodyBytesMax} bytes, because consumers accept 16 MiB including properties and headers.`,
    );
  if (maxMessageBytes > protocolLimits.bodySizeBytesMax)
    keys.note(
      'maxMessageSize: the official Node.js, C# and Rust SDKs receive at most 4 MiB; a message that does not fit becomes a dead letter of their consumer group.',
    );
}

/** Opens the ports that RocketMQ opens. Each client port accepts both protocols. */
function takePorts(keys: Keys, hasProxy: boolean): void {
  const listenPort = keys.key('listenPort');
  if (listenPort !== undefined) keys.set('remotingPort', listenPort.value, listenPort);
  keys.setDefault('remotingPort', brokerDefaults.remotingPort);
  const { settings, given } = keys.peek();
  const port = settings.remotingPort;
  if (listenPort !== undefined && (port <= brokerDefaults.vipPortBelow || port === 65_535))
    return keys.refuse(listenPort, 'must be between 3 and 65534');
  keys.setDefault('raftPort', port + 1);
  if (hasProxy || given.has('grpcPort')) return;
  keys.setDefault('grpcPort', settings.vipChannel ? port - brokerDefaults.vipPortBelow : port);
  keys.setDefault('advertisedPort', port);
}

function takeRole(keys: Keys): void {
  keys.skip(
    'enableDLegerCommitLog is not true',
    ...['dLegerGroup', 'dLegerPeers', 'dLegerSelfId'].map((name) => keys.key(name)),
  );
  const [role, id, haPort] = ['brokerRole', 'brokerId', 'haListenPort'].map((name) =>
    keys.key(name),
  );
  const { peers, join: joins } = keys.peek().settings;
  if (peers.length === 0 && !joins) keys.setDefault('brokerRole', 'ASYNC_MASTER');
  if (role !== undefined) keys.set('brokerRole', role.value, role);
  // RocketMQ gives every master the ID 0, whatever the file says.
  if (keys.peek().settings.brokerRole !== 'SLAVE' && id?.value !== '0')
    keys.skip('only a SLAVE has an ID above 0', id);
  else if (id !== undefined) keys.set('brokerId', id.value, id);
  if (haPort !== undefined && haPort.value !== '0') keys.set('raftPort', haPort.value, haPort);
}

function takeDLedger(keys: Keys): void {
  const [role, group, list, self] = [
    'brokerRole',
    'dLegerGroup',
    'dLegerPeers',
    'dLegerSelfId',
  ].map((name) => keys.key(name));
  const isOwnRole = role !== undefined && !PAIR_ROLE.test(role.value);
  if (isOwnRole) keys.set('brokerRole', role.value, role);
  keys.skip(
    'the replicas elect their leader, and replicate over the ports in dLegerPeers',
    isOwnRole ? undefined : role,
    keys.key('brokerId'),
    keys.key('haListenPort'),
  );
  if (keys.peek().given.has('brokerGroup')) keys.skip('brokerName names the group', group);
  else if (group !== undefined) keys.set('brokerGroup', group.value, group);
  if (list === undefined || self === undefined)
    return keys.refuse(keys.key('enableDLegerCommitLog')!, 'needs dLegerPeers and dLegerSelfId');
  const peers = dLedgerPeers(list.value);
  if (peers === null)
    return keys.refuse(
      list,
      `is "${list.value}": it must list 1, 3 or 5 replicas with different IDs, as n0-10.0.0.1:40911;n1-10.0.0.2:40911;n2-10.0.0.3:40911`,
    );
  const own = peers.find(({ name }) => name === self.value);
  if (own === undefined) return keys.refuse(self, `is "${self.value}", which dLegerPeers lacks`);
  keys.set(
    'peers',
    peers.map(({ nodeId, address }) => `${nodeId}@${address}@auto`).join(';'),
    list,
  );
  keys.set('nodeId', String(own.nodeId), self);
  keys.setDefault('raftPort', tryParseHostPort(own.address)!.port);
}

/**
 * Node IDs are the numbers at the end of the names if those are usable, and otherwise follow the
 * sorted names. The order of the list never matters, because it may differ between the replicas.
 *
 * @returns null if the list is invalid
 */
function dLedgerPeers(list: string): { name: string; address: string; nodeId: number }[] | null {
  const peers = list
    .split(';')
    .filter((item) => item.trim() !== '')
    .map((item) => {
      const [, name = '', address = ''] = /^([^-]+)-(.+)$/.exec(item.trim()) ?? [];
      return { name, address, nodeId: Number(/\d+$/.exec(name)?.[0]) };
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const areDistinct = (values: unknown[]): boolean => new Set(values).size === peers.length;
  if (![1, 3, 5].includes(peers.length) || !areDistinct(peers.map(({ name }) => name))) return null;
  if (peers.some(({ address }) => tryParseHostPort(address) === null)) return null;
  const ids = peers.map(({ nodeId }) => nodeId);
  const areUsable = areDistinct(ids) && ids.every((id) => id <= MAX_NODE_ID);
  return areUsable ? peers : peers.map((peer, nodeId) => ({ ...peer, nodeId }));
}

function takeCounts(keys: Keys): void {
  for (const entry of present(keys, 'inSyncReplicas', 'minInSyncReplicas')) {
    const { brokerRole, requireSlave } = keys.peek().settings;
    const needsTwo = entry.value === '2' && entry.key === 'minInSyncReplicas';
    if (needsTwo) keys.set('minInSyncReplicas', '2', entry);
    if (entry.value === '2' && brokerRole === 'SYNC_MASTER' && !requireSlave)
      keys.set('requireSlave', 'true', entry);
    else if (needsTwo) continue;
    else if (/^[12]$/.test(entry.value))
      keys.skip('brokerRole decides how many replicas store a message before the response', entry);
    else keys.refuse(entry, 'must be 1 or 2: for three copies, run five replicas with DLedger');
  }
}

function takePaths(keys: Keys): void {
  const { dataDir } = keys.peek().settings;
  for (const entry of present(keys, 'storePathCommitLog', 'storePathDLedgerCommitLog')) {
    const path = relative(dataDir, entry.value);
    if (path.startsWith('..') || isAbsolute(path) || entry.value.includes(','))
      keys.refuse(
        entry,
        `is outside storePathRootDir (${dataDir}), and a broker has one data directory: set storePathRootDir to a directory on the disk for messages, and remove this key`,
      );
    else keys.skip('RaftMQ has its own storage engine, in one data directory', entry);
  }
}

function takeMetrics(keys: Keys): void {
  const type = keys.key('metricsExporterType');
  const port = keys.key('metricsPromExporterPort');
  const reason = 'RaftMQ always serves Prometheus metrics on metricsPort, and logs to stderr';
  if (type !== undefined && !/^(PROM|DISABLE)$/.test(type.value))
    keys.refuse(type, 'must be PROM or DISABLE: have your collector scrape the metrics port');
  else if (type?.value === 'PROM' && port !== undefined) keys.set('metricsPort', port.value, port);
  else keys.skip(reason, type, port);
}

/** @returns the password of the first admin, if the configuration has one */
function takeAccess(keys: Keys): string | undefined {
  const enabled = ['aclEnable', 'authenticationEnabled', 'authorizationEnabled']
    .filter((name) => keys.isTrue(name))
    .map((name) => keys.key(name)!);
  const [first] = enabled;
  if (first !== undefined && first.key !== 'aclEnable' && enabled.length === 1)
    keys.refuse(
      first,
      'is true, and RaftMQ enforces authentication and authorization together: set both authenticationEnabled and authorizationEnabled to true',
    );
  else if (first !== undefined) keys.set('accessControl', 'enforce', first);
  if (first?.key === 'aclEnable')
    keys.note('plain_acl.yml is not read: import it once with "raftmq acl import".');
  const user = keys.key('initAuthenticationUser');
  if (user === undefined) return undefined;
  const { username, password } = jsonIn(user.value);
  if (typeof username !== 'string' || typeof password !== 'string') {
    keys.refuse(user, 'must read {"username":"NAME","password":"PASSWORD"}');
    return undefined;
  }
  if (keys.peek().settings.accessControl === 'off') {
    keys.skip('access control is off', user);
    return undefined;
  }
  keys.set('adminUser', username, user);
  return password;
}

function jsonIn(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text) as object) };
  } catch {
    return {};
  }
}

/**
 * Listens beyond loopback once the broker is secured, or if its configuration needs it.
 * @returns why it does so, and what it lacks for that
 */
function chooseHost(keys: Keys): { exposure: string; missing: Safeguard[] } {
  const { settings, given } = keys.peek();
  const { clusterSecretFile, accessControl, allowAnonymous, advertisedHost, internalHost } =
    settings;
  const missing: Safeguard[] = clusterSecretFile === '' ? ['secret'] : [];
  if (accessControl !== 'enforce' && !allowAnonymous) missing.push('access');
  if (given.has('host')) return { exposure: `bindAddress is ${settings.host}`, missing };
  const hostOf = (address = ''): string => tryParseHostPort(address)?.host ?? LOOPBACK;
  const hosts = [
    ...(advertisedHost === '' ? [] : [['brokerIP1 is', advertisedHost] as const]),
    ...(internalHost === '' ? [] : [['brokerIP2 is', internalHost] as const]),
    ...settings.peers.map((peer) => ['a replica is at', hostOf(peer.split('@')[1])] as const),
    ...settings.namesrvAddr.map((address) => ['a NameServer is at', hostOf(address)] as const),
  ];
  const remote = hosts.find(([, host]) => !isLoopback(host));
  const isLocal = remote === undefined && missing.length > 0;
  // The broker may advertise another loopback address, such as 127.0.0.2.
  const own = settings.peers.find((peer) => peer.startsWith(`${settings.nodeId}@`));
  const local = advertisedHost === '' ? hostOf(own?.split('@')[1]) : advertisedHost;
  keys.setDefault('host', isLocal ? local.replace(/^localhost$/, LOOPBACK) : ALL_INTERFACES);
  if (isLocal) keys.note(loopbackNote(missing));
  return { exposure: remote?.join(' ') ?? '', missing };
}

const present = (keys: Keys, ...names: string[]): Entry[] =>
  names.flatMap((name) => keys.key(name) ?? []);

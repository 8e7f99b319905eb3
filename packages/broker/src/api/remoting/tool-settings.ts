import { isIP } from 'node:net';
import { availableParallelism } from 'node:os';
import { SUPER_USER } from '@raftmq/auth';
import { formatHostPort, MqError, tryParseHostPort } from '@raftmq/base';
import { type MetadataEntry } from '@raftmq/broker-store/schema';
import {
  acceptsValue,
  BROKER_KEYS,
  followerBrokerId,
  READ_WRITE,
  responseCode,
  SUCCESS,
  scaledValue,
  settingsIn,
  settingsResponse,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { LIVE_SETTINGS } from '../../config/live-settings.js';
import { type OwnChange } from '../../cluster/nameservers/own-settings.js';
import { drainEffects, drainRecord, namedTopics } from '../common/drain.js';
import { isDrainedIn } from '../../leader/placement/placement-records.js';
import { READABLE, WRITABLE } from '../../messaging.js';
import { rocketMqSettings } from '../../config/rocketmq-settings.js';
import { changed, putClusterWide, type Call, type RemotingServices, type RunAt } from './call.js';

const NAMESERVERS_MAX = 16;

/** The keys that belong to one replica. Each returns null for an invalid value. */
const OWN_KEYS: Readonly<
  Record<string, { needs: string; parse(value: string): OwnChange | null }>
> = {
  brokerIP1: {
    needs: 'an IP address or a host name that clients can reach',
    parse: (host) => (isReachable(formatHostPort(host, 1)) ? { advertisedHost: host } : null),
  },
  listenPort: {
    needs: 'a port from 1 to 65535',
    parse: (port) => (isReachable(`host:${port}`) ? { advertisedPort: Number(port) } : null),
  },
  namesrvAddr: {
    needs: `up to ${NAMESERVERS_MAX} items host:port, separated by semicolons`,
    parse(list) {
      const namesrvAddr = [...new Set(list.split(';').map((one) => one.trim()))].filter(Boolean);
      const isValid = namesrvAddr.length > 0 && namesrvAddr.length <= NAMESERVERS_MAX;
      return isValid && namesrvAddr.every(isReachable) ? { namesrvAddr } : null;
    },
  },
};

function isReachable(address: string): boolean {
  const { host = '', port = 0 } = tryParseHostPort(address) ?? {};
  const isHost = isIP(host) !== 0 || /^\w[\w.-]{0,252}$/.test(host);
  return isHost && port > 0 && host !== '0.0.0.0' && host !== '::';
}

function shownSettings({
  settings,
  messaging,
  raftStatus,
  addresses,
}: RemotingServices): Record<string, string> {
  const leads = messaging.role.writable;
  const { slaveId, slaveMode } = raftStatus();
  const isAsync = settings.brokerRole.startsWith('ASYNC') || slaveMode === 'async';
  const master = isAsync ? 'ASYNC_MASTER' : 'SYNC_MASTER';
  return {
    ...rocketMqSettings(settings),
    ...(addresses.changedPort !== undefined && { listenPort: String(addresses.changedPort) }),
    brokerIP2: addresses.internal.host,
    brokerPermission: String(
      isDrainedIn(messaging.cluster.table, settings.brokerGroup) ? READABLE : READ_WRITE,
    ),
    brokerId: String(leads ? 0 : followerBrokerId(settings.nodeId, slaveId === settings.nodeId)),
    brokerRole: leads ? master : 'SLAVE',
    // `mqadmin exportMetrics` reports this as the number of processors.
    clientCallbackExecutorThreads: String(availableParallelism()),
  };
}

/** GET_BROKER_CONFIG: the settings that have a RocketMQ equivalent, under RocketMQ's names. */
export function brokerConfig(services: RemotingServices): FrameContent {
  return settingsResponse(shownSettings(services));
}

/**
 * UPDATE_BROKER_CONFIG at the replica that was called: changes its own keys, once the leader has
 * accepted the others.
 * @returns null if the request has no such key
 */
export function putOwnSettings(
  services: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> | null {
  const all = settingsIn(call.request.body);
  const own = all.filter(({ name }) => Object.hasOwn(OWN_KEYS, name));
  if (own.length === 0) return null;
  const shown = shownSettings(services);
  const differing = own.filter(({ name, value }) => shown[name] !== value);
  const change: OwnChange = {};
  for (const { name, value } of differing)
    Object.assign(change, ownChange(services, call, name, value));
  const apply = async (): Promise<FrameContent> => {
    const response = own.length === all.length ? SUCCESS : await runAt(services.ownGroup, call);
    if (response.code !== responseCode.SUCCESS || differing.length === 0) return response;
    await services.ownSettings.change(change);
    const names = differing.map(({ name }) => name).join(', ');
    const warning = `the change of ${names} ends when this broker restarts; to keep it, change the broker's configuration too`;
    return changed([warning, response.remark ?? ''].filter(Boolean));
  };
  return apply();
}

/** @throws MqError BAD_REQUEST, FORBIDDEN */
function ownChange(
  { nameservers }: RemotingServices,
  { caller }: Call,
  name: string,
  value: string,
): OwnChange {
  // These keys decide which servers the broker and its clients trust.
  if (!caller.may(SUPER_USER))
    throw new MqError('FORBIDDEN', `only a super user may change ${name}`);
  const rule = OWN_KEYS[name]!;
  const change = rule.parse(value);
  if (change === null) throw new MqError('BAD_REQUEST', `${name} must be ${rule.needs}`);
  if (name === 'namesrvAddr' && nameservers === null)
    throw new MqError(
      'BAD_REQUEST',
      'this broker was started without NameServers; set namesrvAddr in its configuration, and restart it',
    );
  return change;
}

/** @throws MqError BAD_REQUEST */
function isDrainPermission(value: string): boolean {
  if (/^[4-7]$/.test(value)) return (Number(value) & WRITABLE) === 0;
  throw new MqError(
    'BAD_REQUEST',
    'brokerPermission must be 4 (read) or 6 (read and write); to stop deliveries, use "mqadmin updateSubGroup -s false" or "mqadmin updateTopicPerm"',
  );
}

async function drainWarnings(services: RemotingServices): Promise<string[]> {
  const { orderedTopics, unwritableTopics } = await drainEffects(services);
  const named = (text: string, topics: readonly string[]): string[] =>
    topics.length === 0 ? [] : [`${text} ${namedTopics(topics)}`];
  return [
    ...named('to keep their order, messages still come here for', orderedTopics),
    ...named('no other broker group takes the messages of', unwritableTopics),
  ];
}

/**
 * UPDATE_BROKER_CONFIG at the leader: changes settings for the whole cluster, by RocketMQ's names or
 * RaftMQ's, and `brokerPermission` for this broker group. Nothing changes if one of them is refused.
 */
export async function putSettings(
  services: RemotingServices,
  { request: { body } }: Call,
): Promise<FrameContent> {
  const shown = shownSettings(services);
  const recordsOf = (name: string, text: string): MetadataEntry[] => {
    const record = services.live.recordFromOneBroker(name, text);
    return record === null ? [] : [record];
  };
  let drains = false;
  const records = settingsIn(body).flatMap(({ name, value }) => {
    if (Object.hasOwn(OWN_KEYS, name)) return [];
    if (name === 'brokerPermission') {
      drains = isDrainPermission(value);
      if (shown[name] === value) return [];
      const record = drainRecord(services.messaging, drains);
      return record === null ? [] : [record];
    }
    const rule = BROKER_KEYS.get(name);
    if (rule === undefined) return recordsOf(name, value);
    if (rule.kind === 'setting' && LIVE_SETTINGS.some((live) => live === rule.setting))
      return recordsOf(rule.setting, scaledValue(rule, value));
    if (shown[name] === value || (rule.kind === 'fixed' && acceptsValue(rule, value))) return [];
    if (LIVE_SETTINGS.some((live) => live === name))
      throw new MqError(
        'BAD_REQUEST',
        `${name} cannot be changed for one broker; for all, use "raftmq config set ${name}"`,
      );
    const reason =
      rule.kind === 'unneeded'
        ? rule.reason
        : rule.kind === 'fixed'
          ? rule.remedy
          : 'it is read only at startup; change it in the broker configuration and do a rolling restart';
    throw new MqError('BAD_REQUEST', `${name} cannot be changed: ${reason}`);
  });
  return putClusterWide(services, records, drains ? await drainWarnings(services) : []);
}

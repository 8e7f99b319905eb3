import { availableParallelism } from 'node:os';
import { MqError } from '@raftmq/base';
import {
  acceptsValue,
  followerBrokerId,
  scaledValue,
  settingsIn,
  settingsResponse,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { LIVE_SETTINGS } from '../../config/live-settings.js';
import { configuredPeers, internalHost } from '../../config/node-settings.js';
import { BROKER_KEYS, rocketMqSettings } from '../../config/rocketmq-keys.js';
import { putClusterWide, type Call, type RemotingServices } from './call.js';

function shownSettings({
  settings,
  messaging,
  raftStatus,
}: RemotingServices): Record<string, string> {
  const leads = messaging.role.writable;
  const { slaveId, slaveMode } = raftStatus();
  const isAsync = settings.brokerRole.startsWith('ASYNC') || slaveMode === 'async';
  const master = isAsync ? 'ASYNC_MASTER' : 'SYNC_MASTER';
  return {
    ...rocketMqSettings(settings),
    brokerIP2: internalHost(settings, configuredPeers(settings)),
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
 * UPDATE_BROKER_CONFIG: changes settings for the whole cluster, by RocketMQ's names or RaftMQ's.
 * Nothing changes if one of them is refused.
 */
export async function putSettings(
  services: RemotingServices,
  { request: { body } }: Call,
): Promise<FrameContent> {
  const shown = shownSettings(services);
  const recordsOf = (name: string, text: string): [key: string, value: Buffer | null][] => {
    const record = services.live.recordFromOneBroker(name, text);
    return record === null ? [] : [record];
  };
  const records = settingsIn(body).flatMap(({ name, value }) => {
    const rule = BROKER_KEYS.get(name);
    if (rule === undefined) return recordsOf(name, value);
    if (rule.kind === 'setting' && LIVE_SETTINGS.some((live) => live === rule.setting))
      return recordsOf(rule.setting, scaledValue(rule, value));
    if (shown[name] === value || (rule.kind === 'fixed' && acceptsValue(rule, value))) return [];
    const reason =
      rule.kind === 'unneeded'
        ? rule.reason
        : rule.kind === 'fixed'
          ? rule.remedy
          : 'it is read only at startup; change it in the broker configuration and do a rolling restart';
    throw new MqError('BAD_REQUEST', `${name} cannot be changed: ${reason}`);
  });
  return putClusterWide(services, records);
}

import { setImmediate } from 'node:timers/promises';
import { onGroup, onTopic, SUPER_USER } from '@raftmq/auth';
import { runYielding } from '@raftmq/base';
import { clientType, type HealthFinding } from '@raftmq/protocol';
import { type LeaderChange } from '@raftmq/raft';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { listClients } from '../../cluster/clients/client-list.js';
import { type LiveSettings } from '../../config/live-settings.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { type ApiServices } from '../common/services.js';
import { adminContext, asResult, atLeader, here, inResult } from './admin-method.js';

/** What the operator methods need from the broker. */
export interface OperatorSource {
  readonly settings: Pick<LiveSettings, 'current' | 'list' | 'recordOf'>;
  readonly cluster: Pick<MessagingService['cluster'], 'put'>;
  readonly retention: Pick<MessagingService['retention'], 'storage' | 'limit' | 'purge'>;
  readonly findings: () => Promise<Iterable<HealthFinding>>;
  readonly leaderChanges: () => readonly LeaderChange[];
  readonly facts: () => adminProto.NodeFacts;
  /** Delivery state per consumer group and queue; empty unless this replica is the leader. */
  readonly deliveries: () => Iterable<DeliveryRow>;
  /** The broker group's time, in Unix milliseconds. */
  readonly nowMs: () => number;
}

function isSecretPath({ name, value }: adminProto.Setting): boolean {
  return value !== '' && /(Secret|Key|Password)File$/.test(name);
}

/** The methods of `raftmq.admin.v1.Admin` for health, clients, settings and topic retention. */
export function operatorMethods(
  services: ApiServices,
  source: OperatorSource,
): readonly RawMethod[] {
  const { settings, cluster, retention } = source;
  const { registry, subscriptions } = services;
  const context = adminContext(services);
  return [
    here(context, 'GetHealth', async () => ({
      findings: await source.findings(),
      leaderChanges: source.leaderChanges(),
      facts: source.facts(),
      nowMs: Math.round(source.nowMs()),
    })),
    here(context, 'ListClients', async (query, caller) => {
      const deliveries = source.deliveries();
      const clients = { registry, subscriptions, deliveries, nowMs: source.nowMs() };
      const list = await runYielding(listClients(clients, query), () => setImmediate());
      const isShown = ({ group, clientType: type }: (typeof list.clients)[number]): boolean =>
        group === '' || type === clientType.PRODUCER || caller.may(onGroup(group, 'Get', 'List'));
      const shown = list.clients.filter(isShown).map((client) => ({
        ...client,
        topics: client.topics.filter(({ topic }) => caller.may(onTopic(topic, 'Get', 'List'))),
      }));
      return { ...list, clients: shown };
    }),
    here(context, 'ListSettings', (_, caller) => ({
      settings: Array.from(settings.list(), (setting) =>
        isSecretPath(setting) && !caller.may(SUPER_USER)
          ? { ...setting, value: '(hidden)' }
          : setting,
      ),
    })),
    atLeader(context, 'PutSetting', asResult, ({ name, value }) =>
      cluster.put(...settings.recordOf(name, value)),
    ),
    atLeader(context, 'GetTopicStorage', inResult, ({ topic }) => retention.storage(topic)),
    atLeader(context, 'PutTopicRetention', asResult, ({ topic, ...limits }) =>
      retention.limit(topic, limits, settings.current.retentionMs),
    ),
    atLeader(context, 'PurgeTopic', inResult, async ({ topic, beforeMs, dryRun }) => ({
      messages: await retention.purge(topic, beforeMs === -1 ? Infinity : beforeMs, dryRun),
    })),
  ];
}

import { setImmediate } from 'node:timers/promises';
import { type Clock, runYielding } from '@raftmq/base';
import { type RawMethod } from '@raftmq/rpc';
import { type ClientQuery, listClients } from '../cluster/clients/client-list.js';
import { type LiveSettings } from '../config/live-settings.js';
import { adminContext, asResult, atLeader, here, inResult } from '../api/admin/admin-method.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { type ApiServices } from '../api/common/services.js';
import { type MetricsSource } from './metrics/metrics-source.js';
import { findings, type Vitals } from './operations/findings.js';
import { type Readiness } from './operations/readiness.js';
import { type Replica } from './replica.js';

interface OperatorParts {
  readonly settings: LiveSettings;
  readonly messaging: MessagingService;
  readonly services: ApiServices;
  readonly replica: Replica;
  readonly metrics: MetricsSource;
  readonly readiness: Readiness;
  readonly groupClock: Clock;
  /** NameServers that do not know this replica. */
  readonly unregistered: () => readonly string[];
}

const MINUTE_MS = 60_000;

/** The methods of `raftmq.admin.v1.Admin` about health, clients, settings and what topics keep. */
export function operatorMethods(parts: OperatorParts): readonly RawMethod[] {
  const { services, replica, groupClock, messaging, settings } = parts;
  const { registry, subscriptions } = services;
  const context = adminContext(services);
  return [
    here(context, 'GetHealth', async () => ({
      findings: findings(await vitalsOf(parts)),
      leaderChanges: replica.driver.leaderChanges,
      nowMs: Math.round(groupClock.wallMs()),
    })),
    here<ClientQuery>(context, 'ListClients', (query) => {
      const deliveries = messaging.role.writable ? replica.state.tables.deliveries() : [];
      const source = { registry, subscriptions, deliveries, nowMs: groupClock.wallMs() };
      return runYielding(listClients(source, query), () => setImmediate());
    }),
    here(context, 'ListSettings', () => ({ settings: settings.list() })),
    atLeader<{ name: string; value: string }>(context, 'PutSetting', asResult, ({ name, value }) =>
      messaging.cluster.put(...settings.recordOf(name, value)),
    ),
    atLeader<{ topic: string }>(context, 'GetTopicStorage', inResult, ({ topic }) =>
      messaging.retention.storage(topic),
    ),
    atLeader<{ topic: string; retentionMs: number; retentionBytes: number }>(
      context,
      'PutTopicRetention',
      asResult,
      ({ topic, ...limits }) =>
        messaging.retention.limit(topic, limits, settings.current.retentionMs),
    ),
    atLeader<{ topic: string; beforeMs: number; dryRun: boolean }>(
      context,
      'PurgeTopic',
      inResult,
      async ({ topic, beforeMs, dryRun }) => ({
        messages: await messaging.retention.purge(
          topic,
          beforeMs === -1 ? Infinity : beforeMs,
          dryRun,
        ),
      }),
    ),
  ];
}

async function vitalsOf(parts: OperatorParts): Promise<Vitals> {
  const { metrics, services } = parts;
  return {
    dividedGroup: await runYielding(services.subscriptions.findDivided(), () => setImmediate()),
    unready: parts.readiness.reasons(),
    raft: metrics.raftStatus(),
    monotonicMs: parts.groupClock.monotonicMs(),
    settings: parts.settings.current,
    diskUsedPercent: metrics.disk.usedPercent,
    refusedForMemory: metrics.memory.hasRefused(MINUTE_MS),
    certificateLeftMs: metrics.certificateExpiresAtMs() - services.clock.wallMs(),
    clockDifferenceMs: metrics.clock.differenceMs,
    unregistered: parts.unregistered(),
    holdsOldFiles: metrics.log.holdsOldFiles,
    parkedTransactions: metrics.transactions.parkedCount,
  };
}

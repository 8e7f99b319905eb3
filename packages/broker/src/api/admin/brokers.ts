import { SUPER_USER, onCluster, onGroup, onTopic } from '@raftmq/auth';
import { MqError, measureProcess, errorText, type DebugInfo } from '@raftmq/base';
import { NAMESRV_SERVICE } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { ownHealth } from '../../maintenance/health/own-health.js';
import { unreadFindings } from '../../maintenance/health/unread-findings.js';
import { operations } from './operation.js';

const MEASURE_MS_MAX = 10_000;
const NAMESERVER_TIMEOUT_MS = 5_000;
const LIVE_MIN_IN_SYNC_FORMAT_VERSION = 12;

export const BROKER_OPERATIONS = operations({
  GetHealth: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    isDiagnostic: true,
    audit: null,
    handle: async (services, _, caller) => {
      const { findings, notices, facts, driver, groupClock, messaging, state } = services;
      const mayBeRevoked = caller.isChecked && !services.knowsUsers();
      const [{ reports, listing }, risks] = await Promise.all([
        services.recovery.survey(),
        services.failover.health(),
      ]);
      const { corrections } = state.tables.clock;
      const unread = (kind: 'findings' | 'notices'): ReturnType<typeof unreadFindings> =>
        messaging.role.writable
          ? unreadFindings(state.tables.deletedUnread, groupClock.wallMs(), kind, corrections)
          : [];
      const health = {
        findings: [...(await findings()), ...risks.findings, ...unread('findings')],
        notices: [...notices(), ...risks.notices, ...unread('notices')],
        leaderChanges: driver.leaderChanges.map((change) => ({
          ...change,
          electedAtMs: corrections.toWallMs(change.electedAtMs),
        })),
        facts: facts(),
        reports,
        registeredIds: listing?.nodeIds ?? [],
        nowMs: Math.round(corrections.toWallMs(groupClock.wallMs())),
      };
      return mayBeRevoked ? { ...health, ...ownHealth(health) } : health;
    },
  },
  GetStats: {
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ summaries }, request) => summaries.stats(request),
  },
  GetHistory: {
    runsOn: 'replica',
    // A list shows the same figures.
    permission: ({ topic, group }) => {
      if (topic !== '') return [onTopic(topic, 'Get', 'List')];
      return [group === '' ? onCluster('Get') : onGroup(group, 'Get', 'List')];
    },
    audit: null,
    handle: ({ history, clock }, { topic, group }, caller) => {
      const read = (subject: string): adminProto.HistorySample[] =>
        history.samples.read(subject, clock.wallMs());
      if (topic === '') return { samples: read(group === '' ? 'cluster' : `group ${group}`) };
      if (group !== '') throw new MqError('BAD_REQUEST', 'set the topic or the group, not both');
      // The lag of a topic may be that of a consumer group which the caller must not see.
      const hidden = caller.may(onGroup('', 'List')) ? {} : { lag: -1 };
      return { samples: read(`topic ${topic}`).map((sample) => ({ ...sample, ...hidden })) };
    },
  },
  MeasureProcess: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: async ({ settings: { brokerGroup, nodeId }, driver }, { durationMs }) => {
      const use = await measureProcess(Math.min(Math.max(1, durationMs), MEASURE_MS_MAX));
      return { brokerGroup, nodeId, leads: driver.status().role === 'leader', ...use };
    },
  },
  ListSettings: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ live }, _, caller) => ({
      settings: Array.from(live.list(), (setting) =>
        isSecretPath(setting) && !caller.may(SUPER_USER)
          ? { ...setting, value: '(hidden)' }
          : setting,
      ),
    }),
  },
  PutSetting: {
    permission: () => [onCluster('Update')],
    // No live setting is a secret, but a rejected value might be one.
    audit: ({ name, value }, response) => ({
      resource: `Setting:${name}`,
      details: response === null ? {} : { value: value || '(unset)' },
    }),
    handle: async ({ messaging, live, users }, { name, value }) => {
      const record = live.recordOf(name, value);
      // An older replica would ignore the record, and acknowledge one copy.
      if (name === 'minInSyncReplicas' && Number(value) > 1)
        messaging.format.require(LIVE_MIN_IN_SYNC_FORMAT_VERSION, `raise ${name} at run time`);
      await messaging.cluster.put(...record);
      await users.sync.awaitFollowers();
    },
  },
  GetDebugInfo: {
    runsOn: 'replica',
    // NameServers have no users, so a broker checks the caller and calls them.
    permission: () => [SUPER_USER],
    audit: null,
    handle: async ({ settings, debugInfo, channel }, { nameserver }) => {
      const nameservers = settings.namesrvAddr;
      if (nameserver === '') return { ...(await debugInfo()), nameservers };
      if (!nameservers.includes(nameserver))
        throw new MqError('BAD_REQUEST', 'the NameServer is not in namesrvAddr of this broker');
      const deadlineMs = Date.now() + NAMESERVER_TIMEOUT_MS;
      const info = await channel(nameserver)
        .service(NAMESRV_SERVICE)
        .unary<DebugInfo>('GetDebugInfo', {}, { deadlineMs })
        .catch((error: unknown) => {
          throw new MqError('PRECONDITION_FAILED', errorText(error), {
            cause: error,
            clientMessage: 'the NameServer did not provide its data; try again',
          });
        });
      return { ...info, nameservers };
    },
  },
});

function isSecretPath({ name, value }: adminProto.Setting): boolean {
  return value !== '' && /(Secret|Key|Password)File$/.test(name);
}

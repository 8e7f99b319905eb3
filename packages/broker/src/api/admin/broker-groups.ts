import { SUPER_USER, NO_PERMISSIONS, onCluster } from '@raftmq/auth';
import { MqError, formatHostPort, checkFormatVersion, sleep } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import {
  advertisedReplicas,
  internalReplicas,
  withAddressesOf,
} from '../../cluster/nameservers/group-directory.js';
import { formatsOfOthers } from '../../cluster/peers/replica-formats.js';
import { drainEffects, drainRecord } from '../common/drain.js';
import { operations, type AdminServices } from './operation.js';

const CLOCKS_AGREE_MS = 60_000;
const MARK_TIMEOUT_MS = 5_000;
const MARK_POLL_MS = 50;
const ABANDONED_KINDS_MAX = 64;

export const BROKER_GROUP_OPERATIONS = operations({
  ListBrokerGroups: {
    runsOn: 'replica',
    // Tools find the replicas and the leader with this, as they can at a NameServer.
    permission: NO_PERMISSIONS,
    isDiagnostic: true,
    audit: null,
    handle: async (services, { calledAddress }) => {
      const { settings, messaging, addresses, nameservers, trustsAddresses } = services;
      // The metadata has the internal addresses, and the NameServers also the advertised ones.
      const needsAdvertised = addresses.hasTwoAddresses && !addresses.isInternal(calledAddress);
      const known = messaging.metadata.brokerGroups();
      const isTrusted = known.every(({ replicas }) => trustsAddresses(replicas));
      const routes =
        needsAdvertised || !isTrusted ? await nameservers?.cluster().catch(() => []) : [];
      const brokerGroups = known.map(({ name, replicas: remembered }) => {
        const route = routes?.find(
          ({ cluster, brokerGroup }) => cluster === settings.cluster && brokerGroup === name,
        );
        const ofOtherGroup = (): typeof remembered =>
          trustsAddresses(remembered) ? remembered : route ? internalReplicas(route) : [];
        const advertised = route && needsAdvertised ? advertisedReplicas(route) : undefined;
        const shown = withAddressesOf(
          advertised,
          name === settings.brokerGroup ? addresses.forInternalRoutes() : ofOtherGroup(),
        );
        return {
          name,
          replicas: shown.map(({ nodeId, host, port }) => ({
            nodeId,
            grpcAddress: formatHostPort(host, port),
            raftAddress: undefined,
          })),
        };
      });
      return { cluster: settings.cluster, brokerGroups };
    },
  },
  PrepareMove: {
    permission: () => [onCluster('Update')],
    audit: ({ brokerGroup }) => ({
      resource: `BrokerGroup:${brokerGroup}`,
      repeats: 'operation',
    }),
    handle: async ({ messaging }, { brokerGroup }) => ({
      brokerGroupState: messaging.metadata.brokerGroupState(brokerGroup),
      readers: await messaging.moves.readers(),
    }),
  },
  JoinCluster: {
    permission: () => [onCluster('Update')],
    audit: (_, response) => ({
      resource: 'Cluster',
      details: { state: response?.brokerGroupState },
      repeats: 'operation',
    }),
    handle: ({ messaging }) => messaging.moves.join(),
  },
  DecommissionBrokerGroup: {
    // Three for each topic that each consumer group reads.
    valuesMax: 2 ** 21,
    permission: () => [onCluster('Update')],
    audit: ({ abandon }, response) => ({
      resource: 'Cluster',
      details: {
        abandon: abandon.slice(0, ABANDONED_KINDS_MAX).join(','),
        state: response?.brokerGroupState,
      },
      repeats: 'operation',
    }),
    handle: async ({ messaging: { moves, metadata }, settings }, { readers, abandon, dryRun }) => {
      if (abandon.length > ABANDONED_KINDS_MAX)
        throw new MqError(
          'BAD_REQUEST',
          `the request abandons ${abandon.length} kinds of data; name each kind once`,
        );
      if (!dryRun) return moves.decommission(readers, abandon);
      const remains = await moves.remaining(readers, (kind) => abandon.includes(kind));
      const brokerGroupState = metadata.brokerGroupState(settings.brokerGroup);
      return { brokerGroupState, topicsMoving: 0, awaited: [], remains };
    },
  },
  DrainBrokerGroup: {
    permission: () => [onCluster('Update')],
    audit: ({ drained }) => ({ resource: 'Cluster', details: { drained } }),
    handle: async (services, { drained, dryRun }) => {
      const { messaging, users } = services;
      const record = drainRecord(messaging, drained);
      if (record !== null && !dryRun) {
        await messaging.cluster.put(...record);
        // The next drain of another broker group decides from its own copy of this record.
        const stored = messaging.cluster.table.row(record[0])!.record;
        await Promise.all([users.sync.propagate([stored]), messaging.metadata.routesUpdated()]);
      }
      return drainEffects(services);
    },
  },
  CorrectClock: {
    permission: () => [onCluster('Update')],
    audit: ({ dryRun }) => ({ resource: 'Cluster', details: { dryRun } }),
    handle: async ({ messaging, clock, ownGroup }, { nowMs, dryRun }) => {
      const wallMs = Math.round(clock.wallMs());
      // A step back changes the times of stored messages permanently, so two clocks must agree.
      if (Math.abs(wallMs - nowMs) > CLOCKS_AGREE_MS)
        throw new MqError(
          'PRECONDITION_FAILED',
          `the clock of the leader of ${ownGroup} differs from the clock of this command by ${Math.round((wallMs - nowMs) / 1_000)} s; synchronize both machines first, for example with NTP`,
        );
      return { stepMs: await messaging.groupTime.correct(wallMs, dryRun) };
    },
  },
  ForgetBrokerGroup: {
    permission: () => [onCluster('Update')],
    audit: ({ name }) => ({ resource: `BrokerGroup:${name}` }),
    handle: ({ messaging }, { name }) => messaging.metadata.forgetBrokerGroup(name),
  },
  FinalizeUpgrade: {
    permission: () => [SUPER_USER],
    audit: ({ formatVersion, dryRun }) => ({
      resource: 'Cluster',
      details: { formatVersion, dryRun },
    }),
    handle: finalizeUpgrade,
  },
});

/**
 * Raises the format version of this broker group, and waits until every replica has marked its data
 * directory. Every member must be running, because only a running one shows which build it has.
 */
async function finalizeUpgrade(
  services: AdminServices,
  { formatVersion, dryRun }: adminProto.FinalizeUpgradeRequest,
): Promise<void> {
  const { ownGroup: brokerGroup, messaging, addresses, dataFormat, peers, clock } = services;
  const { format, cluster } = messaging;
  checkFormatVersion('the request', formatVersion);
  const others = (): readonly number[] => addresses.otherIds;
  if (formatVersion > format.version) {
    if (!cluster.table.joined)
      throw refused(
        `broker group ${brokerGroup} has not joined its cluster yet; see "raftmq doctor"`,
      );
    const check = (member: string, formatVersionMax: number | null): void => {
      if (formatVersionMax === null)
        throw refused(
          `${member} of ${brokerGroup} does not respond to its leader; start it, or remove it with "raftmq raft remove"`,
        );
      if (formatVersionMax < formatVersion)
        throw refused(
          `${member} of ${brokerGroup} reads format versions up to ${formatVersionMax}; upgrade it`,
        );
    };
    const replicas = await formatsOfOthers(peers);
    for (const id of others())
      check(
        `replica ${id}`,
        replicas.find(({ nodeId }) => nodeId === id)?.formatVersionMax ?? null,
      );
    const { witness } = services.driver.status();
    if (witness !== null) check(`witness ${witness.id}`, services.transport.versionOf(witness.id));
  }
  if (dryRun) return;
  await format.raise(formatVersion);
  for (const untilMs = clock.monotonicMs() + MARK_TIMEOUT_MS; ;) {
    const marked = (await formatsOfOthers(peers)).filter(
      (one) => one.dataFormatVersion >= formatVersion,
    );
    const missing = others().filter((id) => !marked.some(({ nodeId }) => nodeId === id));
    if (dataFormat.version < formatVersion) missing.push(peers.nodeId);
    if (missing.length === 0) return;
    if (clock.monotonicMs() > untilMs)
      throw new MqError(
        'REQUEST_TIMEOUT',
        `${brokerGroup} has format version ${formatVersion} now, but replica ${missing.join(', ')} has not applied the change yet; do not start an older version there`,
      );
    await sleep(clock, MARK_POLL_MS);
  }
}

function refused(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', `cannot finalize the upgrade: ${reason}`);
}

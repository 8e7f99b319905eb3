import { setTimeout } from 'node:timers/promises';
import { errorText, formatDuration } from '@raftmq/base';
import { type NodeFacts, type ReplicaInfo, type ReplicaVersions } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { REFUSING_ROLE, table } from '../output.js';
import { upgradeText } from './cluster-upgrade.js';

const VERSIONS_TIMEOUT_MS = 3_000;

/** `raftmq cluster list`. */
export const clusterListCommand: Command = {
  positionals: [],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: async ({ options, output }) => {
    let exitCode = 0;
    const [groups, upgrade] = await withAdmin(options, (admin) =>
      Promise.all([
        // The list is most needed when brokers are unreachable, so it does not depend on them.
        admin.brokerGroups.list().catch(async (error: unknown) => {
          const found = await admin.brokerGroups.list({ bestEffort: true });
          output.note(`the list may be incomplete: ${errorText(error)}`);
          exitCode = 1;
          return found;
        }),
        Promise.race([
          admin.cluster.upgradeStatus().catch(() => null),
          setTimeout(VERSIONS_TIMEOUT_MS, null, { ref: false }),
        ]),
      ]),
    );
    const versionsOf = (group: string, id: number): ReplicaVersions | undefined =>
      upgrade?.replicas.find(({ brokerGroup, nodeId }) => brokerGroup === group && nodeId === id);
    if (options.flag('json')) {
      const shown = groups.map(({ cluster, name: group, term, leaderId, replicas, isDown }) => ({
        cluster,
        group,
        term,
        leader: leaderId,
        ...(isDown === true ? { down: true } : {}),
        replicas: replicas.map((replica) => ({
          id: replica.nodeId,
          grpc: replica.grpcAddress,
          remoting: replica.remotingAddress,
          metrics: replica.metricsAddress,
          version: versionsOf(group, replica.nodeId)?.version ?? null,
          formatVersion: versionsOf(group, replica.nodeId)?.formatVersion ?? null,
          ...(replica.pairRole ? { pairRole: replica.pairRole } : {}),
        })),
      }));
      output.data(JSON.stringify({ groups: shown, upgrade: upgrade?.state ?? 'unknown' }));
      return exitCode;
    }
    const rows = groups.flatMap((group) =>
      [...group.replicas]
        .sort((a, b) => a.nodeId - b.nodeId)
        .map((replica) => [
          group.cluster,
          group.name,
          replica.nodeId,
          group.isDown === true ? 'down' : roleOf(replica, replica.nodeId === group.leaderId),
          replica.grpcAddress,
          replica.remotingAddress,
          replica.metricsAddress,
          versionsOf(group.name, replica.nodeId)?.version ?? '-',
          versionsOf(group.name, replica.nodeId)?.formatVersion ?? '-',
        ]),
    );
    const heads = ['CLUSTER', 'BROKER GROUP', 'ID', 'ROLE', 'GRPC', 'REMOTING', 'METRICS'];
    for (const line of table([...heads, 'VERSION', 'FORMAT'], rows)) output.data(line);
    if (upgrade?.state === 'pending' || upgrade?.state === 'incomplete')
      output.data(upgradeText(upgrade));
    return exitCode;
  },
};

function roleOf({ pairRole }: ReplicaInfo, isLeader: boolean): string {
  if (pairRole === 'master') return isLeader ? 'master' : 'master (down)';
  return pairRole === 'slave' ? 'slave' : isLeader ? 'leader' : 'follower';
}

/** `raftmq cluster nodes`. */
export const clusterNodesCommand: Command = {
  positionals: [],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['LAG is in log entries. A replica that is down shows "-".'],
  run: async ({ options, output }) => {
    const { nodes } = await withAdmin(options, (admin) => admin.cluster.diagnose());
    if (options.flag('json')) return printJson(output, { nodes });
    const rows = nodes.map(({ brokerGroup, nodeId, up, role, lagEntries, facts }) => [
      brokerGroup,
      nodeId,
      !up ? 'down' : role === 'unknown' ? REFUSING_ROLE : role,
      lagEntries ?? '-',
      ...(facts === null ? ['-', '-', '-', '-'] : factCells(facts)),
    ]);
    const heads = ['BROKER GROUP', 'ID', 'ROLE', 'LAG', 'VERSION', 'UPTIME', 'DISK', 'MEMORY'];
    for (const line of table(heads, rows)) output.data(line);
    return 0;
  },
};

function factCells(facts: NodeFacts): readonly string[] {
  return [
    facts.version,
    formatDuration(Math.floor(facts.uptimeMs / 1000) * 1000),
    `${(facts.diskUsedBytes / 2 ** 30).toFixed(1)} of ${(facts.diskTotalBytes / 2 ** 30).toFixed(1)} GiB`,
    `${Math.round(facts.memoryUsedBytes / 2 ** 20)} of ${Math.round(facts.memoryLimitBytes / 2 ** 20)} MiB`,
  ];
}

/** `raftmq cluster forget`. */
export const clusterForgetCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['A broker group that is still running registers again within seconds.'],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    await confirm({ options, output }, `forget broker group ${name}`, () => [
      'all messages that it stores, consumed or not, unless it returns. They cannot be counted while it is down',
      'the protection of messages on other broker groups that only its consumer groups still need',
    ]);
    await withAdmin(options, (admin) => admin.brokerGroups.forget(name));
    printChange({ options, output }, `broker group ${name} is forgotten`, { name });
    return 0;
  },
};

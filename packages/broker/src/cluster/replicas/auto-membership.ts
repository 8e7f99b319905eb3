/*
 * The setting `autoMembership`: every replica has the same `peers`, and `nodeId` is only its
 * position in that list. Before the broker starts, this module derives the actual node ID, and
 * whether to form or to join the broker group (docs/internals/adr/0048-kubernetes-changes.md).
 * A witness in `peers` has no position, and keeps the node ID that is listed.
 *
 * The reports of other replicas are not authenticated. They never cause the deletion of a replica's
 * data, and the Raft handshake still decides whether the replica may vote.
 */
import { MqError, nodeDisk, type Logger, lockDataDirectory } from '@raftmq/base';
import {
  isMarkedExcluded,
  readIdentity,
  requireSupportedData,
  readRestoredBackupId,
  storedNodeId,
} from '@raftmq/broker-store';
import {
  fetchMembership,
  newestReport,
  nodeIdAt,
  positionOf,
  type MembershipReport,
} from '@raftmq/protocol';
import { isDismissed } from '@raftmq/raft';
import {
  advertisedHost,
  configuredPeers,
  internalHost,
  memberAddress,
  readWitness,
} from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

export interface AutoMembershipOptions {
  readonly settings: BrokerSettings;
  readonly logger: Logger;
}

/**
 * Returns the settings with which this replica starts.
 * @throws MqError CONFIG_INVALID, or an error of the data directory
 */
export async function resolveMembership(options: AutoMembershipOptions): Promise<BrokerSettings> {
  return { ...(await resolve(options)), autoMembership: false };
}

async function resolve(options: AutoMembershipOptions): Promise<BrokerSettings> {
  const { settings } = options;
  const storedId = await readStoredId(options);
  if (storedId !== null) return as(settings, storedId, storedId !== settings.nodeId);
  const group = await findGroup(settings);
  if (group === undefined) return settings;
  // A backup only forms a broker group. This one has formed already, and has newer data.
  const { dataDir, cluster, brokerGroup, nodeId: position } = settings;
  const expected = { cluster, group: brokerGroup, nodeId: position };
  if ((await readRestoredBackupId(nodeDisk, dataDir, expected)) !== '') await clear(dataDir);
  const ids = group.members.map(({ id }) => id);
  if (!group.isLogged && ids.includes(position)) {
    const founders = configuredPeers(settings).filter(({ nodeId }) => ids.includes(nodeId));
    if (founders.length < ids.length)
      throw invalid(`the broker group has the replicas ${ids.join(', ')}; list them all in peers`);
    const replicas = founders.map((peer) => `${peer.nodeId}@${memberAddress(peer)}`);
    const witnesses = settings.peers.filter((item) => readWitness(item) !== null);
    return { ...settings, peers: [...replicas, ...witnesses] };
  }
  const nodeId = ids.find((id) => positionOf(id) === position) ?? nodeIdAt(position, group.removed);
  if (nodeId === null) throw invalid(`all node ids of position ${position} have been used`);
  return as(settings, nodeId, true);
}

function as(settings: BrokerSettings, nodeId: number, joins: boolean): BrokerSettings {
  if (!joins) return settings;
  const peers = configuredPeers(settings);
  const hosts = {
    advertisedHost: advertisedHost(settings, peers),
    internalHost: internalHost(settings, peers),
  };
  return { ...settings, ...hosts, nodeId, join: true };
}

/**
 * Returns null for an empty directory. The data of a removed replica is deleted, and that of one which
 * a recovery has excluded is moved to `DATA_DIR.ID`.
 */
async function readStoredId({ settings, logger }: AutoMembershipOptions): Promise<number | null> {
  const { dataDir, cluster, brokerGroup: group } = settings;
  const lock = await lockDataDirectory(dataDir);
  let movedTo: string | null = null;
  try {
    const nodeId = await storedNodeId(nodeDisk, dataDir);
    if (nodeId === null) return null;
    await requireSupportedData(nodeDisk, dataDir);
    const identity = await readIdentity(nodeDisk, dataDir, { cluster, group, nodeId });
    if (positionOf(nodeId) !== settings.nodeId)
      throw invalid(`${dataDir} belongs to position ${positionOf(nodeId)}; correct nodeId`);
    const mustExist = identity !== null;
    if (await isMarkedExcluded(nodeDisk, dataDir)) {
      movedTo = `${dataDir}.${nodeId}`;
      logger.warn({ movedTo }, 'the broker group continues without the data of this replica');
    } else if (
      await isDismissed({ disk: nodeDisk, directory: `${dataDir}/raft`, logger, mustExist })
    ) {
      logger.warn({ removedId: nodeId }, 'deleting the data of a removed replica');
    } else return nodeId;
  } finally {
    await lock.release();
  }
  // The lock may be an open file, with which Windows cannot rename the directory.
  await (movedTo === null ? clear(dataDir) : nodeDisk.rename(dataDir, movedTo));
  return null;
}

/** The membership according to the other positions; undefined if none belongs to a formed group. */
async function findGroup(settings: BrokerSettings): Promise<MembershipReport | undefined> {
  const others = configuredPeers(settings).filter(({ nodeId }) => nodeId !== settings.nodeId);
  const reports = await Promise.all(
    others.map(({ raftHost }) => fetchMembership(raftHost, settings.metricsPort)),
  );
  return newestReport(
    reports.flatMap((report) => (report?.brokerGroup === settings.brokerGroup ? [report] : [])),
  );
}

/** Empties a directory. One rename makes it empty, so a crash leaves no partial replica. */
async function clear(dataDir: string): Promise<void> {
  const deleted = `${dataDir}.deleted`;
  await nodeDisk.removeDirectory(deleted);
  await nodeDisk.rename(dataDir, deleted);
  await nodeDisk.removeDirectory(deleted);
}

function invalid(reason: string): MqError {
  return new MqError('CONFIG_INVALID', `setting "autoMembership": ${reason}`);
}

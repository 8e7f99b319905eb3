/*
 * The setting `autoMembership`: every replica has the same `peers`, and `nodeId` is only its
 * position in that list. Before the broker starts, this module derives the actual node ID, and
 * whether to form or to join the broker group (docs/internals/adr/0048-kubernetes-changes.md).
 * A witness in `peers` has no position, and keeps the node ID that is listed.
 *
 * The reports of other replicas are not authenticated. They never cause the deletion of a replica's
 * data, and the Raft handshake still decides whether the replica may vote.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { LogRateLimiter, MqError, nodeDisk, type Logger, lockDataDirectory } from '@raftmq/base';
import {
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
import { FileHardStateStore, isDismissed } from '@raftmq/raft';
import {
  advertisedHost,
  configuredPeers,
  internalHost,
  memberAddress,
  readWitness,
} from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

const RESOLVED = { autoMembership: false, survivor: '' };
const RETRY_MS = 1_000;
const LOG_INTERVAL_MS = 30_000;

export interface AutoMembershipOptions {
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  /** Starts a broker with these settings, and stops it once it is the leader. */
  readonly leadOnce: (settings: BrokerSettings) => Promise<void>;
}

/** What a data directory says about its replica. */
interface Stored {
  readonly nodeId: number;
  readonly term: number;
}

/**
 * Returns the settings with which this replica starts.
 * @throws MqError CONFIG_INVALID, or an error of the data directory
 */
export async function resolveMembership(options: AutoMembershipOptions): Promise<BrokerSettings> {
  return { ...(await resolve(options)), ...RESOLVED };
}

async function resolve(options: AutoMembershipOptions): Promise<BrokerSettings> {
  const { settings } = options;
  const { stored, survivor } = await recover(options, await readStored(options));
  if (stored !== null) return as(settings, stored.nodeId, stored.nodeId !== settings.nodeId);
  // The survivor restarts after its first election, so it may not respond a second time.
  const group = survivor ?? (await findGroup(settings));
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

/** Returns null for an empty directory. The data of a removed replica is deleted. */
async function readStored({ settings, logger }: AutoMembershipOptions): Promise<Stored | null> {
  const { dataDir, cluster, brokerGroup: group } = settings;
  const lock = await lockDataDirectory(dataDir);
  try {
    const nodeId = await storedNodeId(nodeDisk, dataDir);
    if (nodeId === null) return null;
    await requireSupportedData(nodeDisk, dataDir);
    await readIdentity(nodeDisk, dataDir, { cluster, group, nodeId });
    if (positionOf(nodeId) !== settings.nodeId)
      throw invalid(`${dataDir} belongs to position ${positionOf(nodeId)}; correct nodeId`);
    const files = { disk: nodeDisk, directory: `${dataDir}/raft`, logger, mustExist: true };
    if (!(await isDismissed(files))) {
      const votes = new FileHardStateStore(files);
      const { term } = await votes.load().finally(() => votes.close());
      return { nodeId, term };
    }
    logger.warn({ removedId: nodeId }, 'deleting the data of a removed replica');
  } finally {
    await lock.release();
  }
  // The lock may be an open file, with which Windows cannot rename the directory.
  await clear(dataDir);
  return null;
}

/**
 * Applies the setting `survivor`. Returns what the data directory holds afterwards, and the report
 * of the survivor if this replica has waited for it.
 */
async function recover(
  { settings, logger, leadOnce }: AutoMembershipOptions,
  stored: Stored | null,
): Promise<{ stored: Stored | null; survivor?: MembershipReport }> {
  if (settings.survivor === '') return { stored };
  const [position, term] = settings.survivor.split('@').map(Number) as [number, number];
  if (stored !== null && stored.term > term) {
    logger.warn({ term: stored.term }, 'survivor ignored: this replica is in a later term');
    return { stored };
  }
  if (stored !== null && position === settings.nodeId) {
    const alone = { ...RESOLVED, peers: [], join: false, forgetPeers: true };
    await leadOnce({ ...as(settings, stored.nodeId, true), ...alone });
    return { stored };
  }
  // Two of the other replicas could otherwise form a second broker group.
  const limiter = new LogRateLimiter(LOG_INTERVAL_MS);
  for (; ; await pause(RETRY_MS)) {
    const group = await findGroup(settings);
    if (group !== undefined && group.term > term && group.leaderId !== null) {
      if (stored === null || !group.removed.includes(stored.nodeId))
        return { stored, survivor: group };
      const movedTo = `${settings.dataDir}.${stored.nodeId}`;
      logger.warn({ movedTo }, 'the broker group continues without the data of this replica');
      await nodeDisk.rename(settings.dataDir, movedTo);
      return { stored: null, survivor: group };
    }
    if (limiter.pass(performance.now()) !== null)
      logger.warn({ survivor: settings.survivor }, 'waiting for the survivor to become the leader');
  }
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

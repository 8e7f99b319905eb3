import { errorText, nodeDisk, type Logger } from '@raftmq/base';
import { storedNodeId } from '@raftmq/broker-store';
import { NameserverClient } from '@raftmq/protocol';
import { type TlsDialer } from '@raftmq/rpc';
import {
  forceMembership,
  isPairRole,
  namedMembers,
  slaveOf,
  type LogStorage,
  type PeerRegistry,
} from '@raftmq/raft';
import { configuredPeers, memberAddress } from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

const NAMESERVER_TIMEOUT_MS = 500;

/** The inputs that determine the membership before Raft starts. */
interface Start {
  readonly settings: BrokerSettings;
  readonly log: LogStorage;
  readonly logger: Logger;
}

/**
 * Clears the membership of a restored backup, and marks the loss of the later entries. Every
 * replica appends the same entry for this.
 * @param backupName the backup's name, which starts with its last index
 * @returns that name, updated to the current last index
 */
export async function leaveBackedUpGroup(log: LogStorage, backupName: string): Promise<string> {
  // An interrupted start may have appended the entry already.
  if (namedMembers(log.membership) !== null || log.membership?.index !== log.lastIndex) {
    const term = log.termAt(log.lastIndex) + 1;
    await forceMembership(log, { term, members: [], removed: [], followsLoss: true });
  }
  return backupName.replace(/^\d+/, String(log.lastIndex));
}

/**
 * Whether a replica with an empty data directory must join an existing group. Otherwise a replica
 * that started alone and lost its disk after the group grew would form a second group.
 */
export async function joinsGroup(
  { settings, logger }: Start,
  tls: TlsDialer | null,
): Promise<boolean> {
  const { join, peers, namesrvAddr: addresses, cluster, brokerGroup: group, nodeId } = settings;
  if (settings.brokerRole === 'SLAVE') return true;
  if (join || peers.length > 1 || addresses.length === 0) return join;
  const nameservers = new NameserverClient({ addresses, tls, timeoutMs: NAMESERVER_TIMEOUT_MS });
  const groups = await nameservers.cluster().catch((error: unknown) => {
    logger.info(
      { error: errorText(error) },
      'no NameServer reachable to check for an existing broker group; forming a new one',
    );
    return [];
  });
  nameservers.close();
  const running = groups.find((one) => one.cluster === cluster && one.brokerGroup === group);
  if (running?.replicas.some((replica) => replica.nodeId !== nodeId) !== true) return false;
  logger.warn(
    {},
    'NameServers list other replicas of this broker group; waiting to join them, as with --join true',
  );
  return true;
}

/** The other replicas as the log names them; undefined = it names none. */
export function namedPeers({ settings, log, logger }: Start): readonly number[] | undefined {
  const members = namedMembers(log.membership);
  if (members === null) return undefined;
  const configured = configuredPeers(settings).map(
    (peer) => `${peer.nodeId}@${memberAddress(peer)}`,
  );
  const replicas = members.map(({ id, address }) => `${id}@${address}`);
  if (
    !settings.join &&
    !isPairRole(settings.brokerRole) &&
    members.length > 1 &&
    replicas.join() !== configured.join()
  )
    logger.warn(
      { replicas },
      'membership in the log differs from peers and takes precedence; set join to true',
    );
  return members.map(({ id }) => id).filter((id) => id !== settings.nodeId);
}

/**
 * The node ID of a replica. In a master-slave pair, a data directory keeps the ID that it got from
 * `brokerId`, so you can exchange the two configurations after a promotion.
 */
export async function nodeIdOf(settings: BrokerSettings): Promise<number> {
  const { brokerRole, brokerId, nodeId, dataDir } = settings;
  if (!isPairRole(brokerRole)) return nodeId;
  // Opening the data directory reports why it cannot be read.
  const stored = await storedNodeId(nodeDisk, dataDir).catch(() => null);
  return stored ?? (brokerId === 0 ? nodeId : brokerId);
}

/** Whether a replica that could lead alone must first let `PairSupervisor` check that it may. */
export function startsHeld({ settings, log }: Start, peerRegistry: PeerRegistry): boolean {
  if (!peerRegistry.participates) return false;
  const slave = slaveOf(log.membership?.members);
  if (slave === null) return settings.brokerRole === 'SLAVE' && peerRegistry.isAlone;
  return slave.id !== settings.nodeId;
}

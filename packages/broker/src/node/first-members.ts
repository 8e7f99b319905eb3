import { errorText, MqError, type Logger } from '@raftmq/base';
import { NameserverClient } from '@raftmq/protocol';
import {
  forceMembership,
  forceSingleMember,
  namedMembers,
  type LogStorage,
  type PeerRegistry,
} from '@raftmq/raft';
import { configuredPeers, memberAddress, type NodeSettings } from '../config/node-settings.js';

const NAMESERVER_TIMEOUT_MS = 500;

/** What decides, before a driver runs, who the members are. */
interface Start {
  readonly settings: NodeSettings;
  readonly log: LogStorage;
  readonly logger: Logger;
}

/**
 * The replicas that a backup names are not those of the group that begins with it: each one appends the same entry that says so.
 * @param beginning name of the backup, which starts with its last index
 * @returns that name for the log as it is now
 */
export async function leaveBackedUpGroup(log: LogStorage, beginning: string): Promise<string> {
  if (namedMembers(log.membership) !== null)
    await forceMembership(log, 0, { members: [], removed: [] });
  return beginning.replace(/^\d+/, String(log.lastIndex));
}

/**
 * Whether an empty data directory waits for its group. A replica that began alone, and lost its disk after the group had grown, would
 * else begin a second one.
 */
export async function joinsGroup({ settings, logger }: Start): Promise<boolean> {
  const { join, peers, namesrvAddr: addresses, cluster, group, nodeId } = settings;
  if (join || peers.length > 1 || addresses.length === 0) return join;
  const nameservers = new NameserverClient({ addresses, timeoutMs: NAMESERVER_TIMEOUT_MS });
  const groups = await nameservers.cluster().catch((error: unknown) => {
    logger.info(
      { error: errorText(error) },
      'no NameServer says whether this group runs already: it begins with this replica',
    );
    return [];
  });
  nameservers.close();
  const running = groups.find((one) => one.cluster === cluster && one.group === group);
  if (running?.replicas.some((replica) => replica.nodeId !== nodeId) !== true) return false;
  logger.warn(
    {},
    'the NameServers know other replicas of this group: this one waits for them, as with --join true',
  );
  return true;
}

/**
 * The other replicas as the log names them; undefined = it names none.
 * @throws MqError CONFIG_INVALID when some of them are to be forgotten, and not all
 */
export function namedPeers({ settings, log, logger }: Start): readonly number[] | undefined {
  const members = namedMembers(log.membership);
  if (members === null) return undefined;
  const configured = configuredPeers(settings).map(
    (peer) => `${peer.nodeId}@${memberAddress(peer)}`,
  );
  if (settings.forgetPeers && configured.length > 1)
    throw new MqError(
      'CONFIG_INVALID',
      'with "forgetPeers" this replica goes on alone: leave "peers" empty, or take "forgetPeers" away',
    );
  const replicas = members.map(({ id, address }) => `${id}@${address}`);
  if (!settings.join && members.length > 1 && replicas.join() !== configured.join())
    logger.warn(
      { replicas },
      'the log names other replicas than peers does, and it counts: set join to true',
    );
  return members.map(({ id }) => id).filter((id) => id !== settings.nodeId);
}

/** With `forgetPeers`, writes into the log that this replica is the group: the lost ones are told so should they come back. */
export async function goOnAlone(
  { settings, log, logger }: Start,
  peerRegistry: PeerRegistry,
  term: number,
): Promise<void> {
  if (!settings.forgetPeers || !peerRegistry.isAlone) return;
  const lost = await forceSingleMember(log, term, settings.nodeId, peerRegistry.forgotten);
  if (lost.length === 0) return;
  logger.warn(
    { lost },
    'this replica goes on alone, and what only the others had is lost: start it again without forgetPeers, then add replicas',
  );
}

import { errorText, formatHostPort, type CancelTimer, type Clock, type Logger } from '@raftmq/base';
import { internalAddressOf, type GroupRoute, type NameserverClient } from '@raftmq/protocol';
import {
  isPairRole,
  isPromotedSince,
  slaveOf,
  type RaftDriver,
  type RaftStatus,
  type TcpTransport,
} from '@raftmq/raft';
import { type adminProto, type peerProto, type RpcChannel, type UnaryStub } from '@raftmq/rpc';
import { raftStatusAt, type PairChanges } from './pair-changes.js';
import { type GroupAddresses } from '../nameservers/addresses.js';
import { PEER_SERVICE } from '../peers/peer-calls.js';
import { memberAddress } from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';
import { type MessagingService } from '../../leader/messaging-service.js';

export interface PairSupervisorOptions {
  readonly settings: BrokerSettings;
  readonly replica: {
    readonly driver: RaftDriver;
    readonly transport: TcpTransport;
    readonly startsHeld: boolean;
  };
  readonly changes: Pick<PairChanges, 'record'>;
  readonly addresses: GroupAddresses;
  readonly messaging: Pick<MessagingService, 'replicaReads' | 'clientManagedOffsets'>;
  readonly nameservers: Pick<NameserverClient, 'cluster'> | null;
  readonly channel: (address: string) => RpcChannel;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Restarts this replica with an empty data directory and this node ID. */
  readonly rejoin: (nodeId: number) => void;
}

const INTERVAL_MS = 250;
/** How often a master without contact to a slave checks whether it is still the master. */
const GUARD_INTERVAL_MS = 2_000;
const ATTACH_TIMEOUT_MS = 3_000;
const OFFSETS_PER_CALL = 1_000;

/**
 * Keeps a master-slave pair together, from either side.
 *
 * - A slave finds its master at the NameServers, and attaches to it.
 * - A master that has a slave starts held, and leads once the slave or a NameServer has shown that
 *   no promotion happened. It steps down permanently when either shows a promotion (R35).
 */
export class PairSupervisor {
  /** Why this replica does not take its part in the pair, with the remedy; null if it does. */
  obstacle: string | null = null;
  readonly #options: PairSupervisorOptions;
  #isHeld: boolean;
  #isReplaced = false;
  #guardAtMs = 0;
  #cancel: CancelTimer = () => undefined;
  #isClosed = false;

  constructor(options: PairSupervisorOptions) {
    this.#options = options;
    this.#isHeld = options.replica.startsHeld;
  }

  /** Whether this master may not lead, and knows why. */
  get isHeld(): boolean {
    return this.#isHeld && this.obstacle !== null;
  }

  /** Does nothing in a broker group that is not a pair. */
  start(): void {
    const { settings, logger, clock } = this.#options;
    if (this.#isClosed || !(isPairRole(settings.brokerRole) || this.#isHeld)) return;
    this.#check()
      .catch((error: unknown) => logger.debug({ error: errorText(error) }, 'pair check failed'))
      .finally(() => {
        if (!this.#isClosed) this.#cancel = clock.setTimer(INTERVAL_MS, () => this.start());
      });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
  }

  async #check(): Promise<void> {
    const { replica, addresses } = this.#options;
    const status = replica.driver.status();
    const { voters } = addresses;
    const isVoter = voters.includes(status.id) && status.recovery !== 'lost-disk';
    if (!isVoter || this.#isReplaced) return this.#asSlave(status);
    // The pair has grown.
    if (voters.length > 1) return this.#setHeld(false, null);
    await this.#guard(status);
    if (replica.driver.role.writable) await this.#asMaster();
  }

  async #asSlave(status: RaftStatus): Promise<void> {
    const { settings, replica, addresses, messaging, channel, rejoin } = this.#options;
    const { id, leaderId, members, lastIndex, recovery } = status;
    await replica.transport.listen();
    const own = memberAddress(addresses.ownPeer(replica.transport.port));
    const isKnown = recovery === 'lost-disk' || members.some((one) => one.address === own);
    if (leaderId !== null && isKnown && messaging.replicaReads.pendingCount === 0)
      return this.#setHeld(false, null);
    const group = await this.#findGroup();
    const master = group?.replicas.find(({ nodeId }) => nodeId === group.leaderId);
    if (master === undefined)
      return this.#report((await this.#hasGrown(group)) ? null : this.#withoutMaster(status));
    // The promoted slave has the node ID that this new slave took from its brokerId.
    if (master.nodeId === id && id > 0 && lastIndex === 0) return rejoin(0);
    const address = internalAddressOf(master);
    const stub: UnaryStub<peerProto.Peer> = channel(address).service(PEER_SERVICE);
    const { cluster, brokerGroup } = settings;
    const request = { cluster, brokerGroup, replica: `${id}@${own}`, hasLog: lastIndex > 0 };
    await messaging.replicaReads.handOver(OFFSETS_PER_CALL, async (offsets) => {
      const deadlineMs = Date.now() + ATTACH_TIMEOUT_MS;
      const { refused } = await stub
        .unary('AttachSlave', { ...request, offsets }, { deadlineMs })
        .catch((error: unknown) => ({ refused: errorText(error) }));
      this.#report(refused === '' ? null : `cannot attach to ${address}: ${refused}`);
      return refused === '';
    });
  }

  /** Whether the pair has become a group that elects its leader. A replica without data cannot know. */
  async #hasGrown(group: GroupRoute | null | undefined): Promise<boolean> {
    const { settings, replica } = this.#options;
    if (replica.driver.status().lastIndex > 0) return false;
    if (settings.join) return true;
    const statuses = await Promise.all(
      (group?.replicas ?? []).map(({ nodeId }) => this.#statusOf(nodeId, group)),
    );
    return statuses.some((one) => one !== null && one.voters.length > 1);
  }

  #withoutMaster({ lastIndex }: RaftStatus): string | null {
    const { brokerGroup } = this.#options.settings;
    if (this.#isReplaced)
      return 'the slave was promoted, so this broker can only be its slave: start the new master';
    // With a log, the replica knows the members, and its recovery plan says what they need.
    if (lastIndex > 0) return null;
    return `no master of ${brokerGroup} is registered at the NameServers: start it, or run "raftmq raft promote ${brokerGroup}" if its slave has the data`;
  }

  /** Decides whether this replica, the only voter according to its own log, may lead. */
  async #guard(status: RaftStatus): Promise<void> {
    const { clock } = this.#options;
    const { term, slaveId, peersConnected } = status;
    if (!this.#isHeld) {
      const hasSlave = slaveId !== null && peersConnected.includes(slaveId) && status.writable;
      if (hasSlave || clock.monotonicMs() < this.#guardAtMs) return;
      this.#guardAtMs = clock.monotonicMs() + GUARD_INTERVAL_MS;
    }
    const group = await this.#findGroup();
    const slave = await this.#statusOf(slaveId, group);
    // A master that never had a slave is not bound by the last term of an earlier pair.
    const isBound = slaveId !== null || (group?.leaderId ?? -1) >= 0;
    const knownTerm = Math.max(slave?.term ?? 0, isBound ? (group?.term ?? 0) : 0);
    if (isPromotedSince(term, knownTerm)) {
      this.#isReplaced = true;
      return this.#setHeld(true, this.#withoutMaster(status));
    }
    if (!this.#isHeld) return;
    // An old master that has not rejoined may have a longer log, but none of this master's entries.
    const isOldMaster = slave !== null && isPromotedSince(slave.term, term);
    const slaveLastIndex = isOldMaster ? 0 : (slave?.lastIndex ?? null);
    const obstacle =
      this.#startObstacle(status, slaveLastIndex, group !== undefined) ??
      (await this.#growthObstacle(status, group));
    this.#setHeld(obstacle !== null, obstacle);
  }

  /** @returns null if the replica does not respond */
  async #statusOf(
    id: number | null,
    group: GroupRoute | null | undefined,
  ): Promise<adminProto.RaftStatusResponse | null> {
    const { settings, addresses, channel } = this.#options;
    const logged = addresses.forPeers().find(({ nodeId }) => nodeId === id);
    const registered = group?.replicas.find(({ nodeId }) => nodeId === id);
    const address =
      (registered && internalAddressOf(registered)) ??
      (logged && formatHostPort(logged.host, logged.port));
    const found = address === undefined ? null : await raftStatusAt(channel(address));
    return found?.brokerGroup === settings.brokerGroup && found.nodeId === id ? found : null;
  }

  /** A replica that is being added to the pair can be ahead of the slave, so it counts too. */
  async #growthObstacle(
    { id, slaveId, members, lastIndex, recovery }: RaftStatus,
    group: GroupRoute | null | undefined,
  ): Promise<string | null> {
    if (recovery !== 'log-unverified') return null;
    const added = members.find((member) => member.id !== id && member.id !== slaveId);
    if (added === undefined) return null;
    const found = await this.#statusOf(added.id, group);
    if (found === null) return mayHaveLostEnd(`replica ${added.id}`);
    return found.lastIndex > lastIndex
      ? `this master lost the end of its log, and is copying those entries from replica ${added.id}`
      : null;
  }

  /**
   * Why a master that has just started must not lead yet.
   * @param slaveLastIndex null if the slave does not respond
   */
  #startObstacle(
    { term, slaveId, lastIndex, recovery }: RaftStatus,
    slaveLastIndex: number | null,
    hasNameserver: boolean,
  ): string | null {
    const { brokerRole, brokerGroup } = this.#options.settings;
    const promote = `run "raftmq raft promote ${brokerGroup}"`;
    if (brokerRole === 'SLAVE' && !isPromotedSince(0, term))
      return `brokerRole is SLAVE, but the data directory is that of a master: correct brokerRole, or ${slaveId === null ? 'start with a new, empty data directory, and keep this one if you need its messages' : promote}`;
    if (slaveId === null) return null;
    if (slaveLastIndex !== null)
      return slaveLastIndex > lastIndex
        ? `this master lost the end of its log, and its slave has those entries: ${recovery === 'log-unverified' ? 'it is copying them. If this lasts, ' : ''}${promote}`
        : null;
    if (recovery === 'log-unverified') return mayHaveLostEnd('its slave');
    return hasNameserver
      ? null
      : 'the slave may have been promoted, and neither the slave nor a NameServer responds: start one of them';
  }

  async #asMaster(): Promise<void> {
    const { replica, changes, messaging } = this.#options;
    // A promoted slave may have failed to attach to the old master.
    this.#report(null);
    const slave = slaveOf(replica.driver.status().members);
    // This master may have restarted with another address or brokerRole.
    if (slave !== null) await changes.record(slave.id, slave.address);
    if (messaging.replicaReads.pendingCount === 0) return;
    await messaging.replicaReads.handOver(OFFSETS_PER_CALL, (offsets) =>
      messaging.clientManagedOffsets
        .commitFromSlave(offsets.filter((one) => messaging.replicaReads.survivesPromotion(one)))
        .then(() => true),
    );
  }

  /** @returns null if the NameServers do not know the group; undefined if none responds */
  async #findGroup(): Promise<GroupRoute | null | undefined> {
    const { nameservers, settings } = this.#options;
    const groups = await nameservers?.cluster(true).catch(() => undefined);
    if (groups === undefined) return undefined;
    const { cluster, brokerGroup } = settings;
    return groups.find((one) => one.cluster === cluster && one.brokerGroup === brokerGroup) ?? null;
  }

  #setHeld(isHeld: boolean, obstacle: string | null): void {
    if (isHeld !== this.#isHeld) this.#options.replica.driver.hold(isHeld);
    this.#isHeld = isHeld;
    this.#report(obstacle);
  }

  #report(obstacle: string | null): void {
    if (obstacle !== null && obstacle !== this.obstacle && !this.#isClosed)
      this.#options.logger.warn({ reason: obstacle }, 'master-slave pair is blocked');
    this.obstacle = obstacle;
  }
}

function mayHaveLostEnd(replica: string): string {
  return `this master may have lost the end of its log, and waits for ${replica}`;
}

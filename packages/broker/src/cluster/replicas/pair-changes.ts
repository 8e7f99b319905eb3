import { errorText, formatHostPort, MqError, sleep, type Clock, type Logger } from '@raftmq/base';
import {
  isPairRole,
  type LogStorage,
  type PromotionRefusal,
  type RaftDriver,
  type TcpTransport,
} from '@raftmq/raft';
import { type adminProto, type peerProto, type RpcChannel } from '@raftmq/rpc';
import { type GroupAddresses } from '../nameservers/addresses.js';
import { adminStub } from '../peers/peer-calls.js';
import { memberAddress, readPeer } from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';
import { type ClientManagedOffsets } from '../../leader/offsets/client-managed-offsets.js';
import { type Tables } from '../../state/tables/tables.js';

const STATUS_TIMEOUT_MS = 1_000;
const WRITABLE_TIMEOUT_MS = 10_000;
const WRITABLE_POLL_MS = 10;

export interface PairChangesOptions {
  readonly settings: BrokerSettings;
  readonly driver: Pick<RaftDriver, 'status' | 'changeMembers' | 'promote'>;
  readonly transport: Pick<TcpTransport, 'listen' | 'port'>;
  readonly log: Pick<LogStorage, 'lastStoreTimestampMs'>;
  readonly addresses: GroupAddresses;
  readonly offsets: Pick<ClientManagedOffsets, 'commitFromSlave'>;
  readonly tables: Pick<Tables, 'shared' | 'metadata' | 'clock'>;
  /** See `ArchiveSync`. */
  readonly archiveSync: {
    promote(request: { dryRun: boolean; allowsMessageLoss: boolean }): Promise<void>;
    missingOrDamaged(): number;
  };
  readonly channel: (address: string) => RpcChannel;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Promotion = Omit<adminProto.PromoteSlaveResponse, 'result'>;

/** The changes of a master-slave pair: a master takes a slave, and a slave becomes the master. */
export class PairChanges {
  readonly #options: PairChangesOptions;

  constructor(options: PairChangesOptions) {
    this.#options = options;
  }

  /**
   * At the master: makes the caller its slave, or records the caller's new address.
   * @returns why the caller is refused, or ''
   */
  async attach(request: peerProto.AttachSlaveRequest): Promise<string> {
    const { settings, driver, offsets, tables } = this.#options;
    const { cluster, brokerGroup, brokerRole } = settings;
    const peer = readPeer(request.replica);
    if (peer === null || request.cluster !== cluster || request.brokerGroup !== brokerGroup)
      return `the broker at that address belongs to ${brokerGroup} of ${cluster}`;
    const { writable, members } = driver.status();
    if (!writable) return 'the broker at that address is not the master now';
    const { nodeId: id } = peer;
    const member = members.find((each) => each.id === id);
    if (id === settings.nodeId) return `the master has node ID ${id}: choose another brokerId`;
    // The pair has grown, or is growing with this replica.
    if (member !== undefined && member.slave === undefined) return '';
    if (member === undefined && !isPairRole(brokerRole))
      return `the leader has brokerRole ${brokerRole}: start it as SYNC_MASTER or ASYNC_MASTER`;
    if (member === undefined && request.hasLog)
      return `the master does not know this slave, whose data belongs to another history of ${brokerGroup}. To keep that data, stop the master and run "raftmq raft promote ${brokerGroup}"; otherwise start the slave with an empty data directory`;
    if (member === undefined && !tables.metadata.joined)
      return 'the master has not joined its cluster yet';
    const refusal = await this.record(id, memberAddress(peer));
    if (refusal === '' && request.offsets.length > 0)
      await offsets.commitFromSlave(request.offsets);
    return refusal;
  }

  /**
   * At the master: writes the slave, the mode and both addresses to the log, unless it has them.
   * @returns why that is not possible now, or ''
   */
  async record(id: number, address: string): Promise<string> {
    const { settings, driver, transport, addresses } = this.#options;
    try {
      await transport.listen();
    } catch (error) {
      return `${errorText(error)}. Start the master with another raftPort`;
    }
    const { members, slaveMode } = driver.status();
    const own = memberAddress(addresses.ownPeer(transport.port));
    const mode = slaveMode ?? 'async';
    const isRecorded =
      members.some((one) => one.id === id && one.address === address && one.slave === mode) &&
      members.some((one) => one.id === settings.nodeId && one.address === own);
    if (isRecorded) return '';
    const change = { kind: 'attach', id, address, mode } as const;
    const refusal = driver.changeMembers(change, new Map([[settings.nodeId, own]]));
    switch (refusal) {
      case null:
        return '';
      case 'not-alone':
        return `${settings.brokerGroup} has the replicas ${members.map((one) => one.id).join(', ')}, and a master takes one slave. Use "raftmq raft add" for a third replica, or "raftmq raft remove" for a slave that is lost`;
      case 'still-there':
        return `another process is running as slave ${id}: stop one of the two`;
      case 'id-used-before':
        return `replica ${id} was removed, and its ID cannot be reused: choose another brokerId`;
      default:
        return `the master cannot change its members now (${refusal})`;
    }
  }

  /**
   * At the slave: becomes the master, and waits until that is durable.
   * @throws MqError PRECONDITION_FAILED, and nothing was changed; REQUEST_TIMEOUT
   */
  async promote({
    brokerGroup,
    dryRun,
    allowMessageLoss,
  }: adminProto.PromoteSlaveRequest): Promise<Promotion> {
    const { settings, driver, log, addresses, channel, logger } = this.#options;
    if (brokerGroup !== settings.brokerGroup)
      throw new MqError('BAD_REQUEST', `this broker belongs to ${settings.brokerGroup}`);
    const refusal = driver.promote(true);
    const own = driver.status();
    // A recovery cannot help: its state reflects entries that its log lacks.
    if (refusal === 'incomplete' && own.recovery !== 'lost-disk' && own.repair === null)
      throw new MqError(
        'PRECONDITION_FAILED',
        `replica ${settings.nodeId} of ${brokerGroup} needs a snapshot of its master, or the log that belongs to it: start the master. If the master is lost, copy the messages from the archive files of this replica with "raftmq restore topic"`,
      );
    this.#check(refusal);
    const oldMasterId = addresses.voters[0]!;
    const master = addresses.ofPeer(oldMasterId);
    // Only the path between the Raft ports may be broken.
    const found = master && (await raftStatusAt(channel(formatHostPort(master.host, master.port))));
    if (found?.brokerGroup === brokerGroup && found.role === 'leader' && found.pairMode !== '')
      this.#check('master-alive');
    const { lastIndex, recovery, members, slaveId } = driver.status();
    const promotion = {
      nodeId: settings.nodeId,
      oldMasterId,
      synchronous: members.find(({ id }) => id === slaveId)?.slave === 'sync',
      lastIndex,
      lastStoredAtMs: this.#options.tables.clock.corrections.toWallMs(log.lastStoreTimestampMs),
      logUnverified: recovery === 'log-unverified',
      missingArchiveFiles: this.#options.archiveSync.missingOrDamaged(),
    };
    await this.#options.archiveSync.promote({ dryRun, allowsMessageLoss: allowMessageLoss });
    if (dryRun) return promotion;
    logger.warn(promotion, 'slave promoted; entries that only the old master has are lost');
    await this.#untilWritable();
    return promotion;
  }

  async #untilWritable(): Promise<void> {
    const { driver, clock } = this.#options;
    const untilMs = clock.monotonicMs() + WRITABLE_TIMEOUT_MS;
    while (!driver.status().writable) {
      if (clock.monotonicMs() > untilMs)
        throw new MqError(
          'REQUEST_TIMEOUT',
          'the promotion has started, but is not complete yet: see "raftmq raft status"',
        );
      await sleep(clock, WRITABLE_POLL_MS);
    }
  }

  #check(refusal: PromotionRefusal | null): void {
    if (refusal === null) return;
    const { nodeId, brokerGroup } = this.#options.settings;
    const reasons = {
      'not-a-slave': `replica ${nodeId} of ${brokerGroup} is not a slave: see "raftmq raft status"`,
      'master-alive': `the master of ${brokerGroup} is alive: stop it first, so that there are never two masters`,
      incomplete: `replica ${nodeId} of ${brokerGroup} has not finished copying its master's log, and may lack acknowledged messages: start the master. If the master is lost, run "raftmq raft recover ${brokerGroup}"`,
    };
    throw new MqError('PRECONDITION_FAILED', reasons[refusal]);
  }
}

/** The Raft status of another broker; null if it does not respond. */
export function raftStatusAt(channel: RpcChannel): Promise<adminProto.RaftStatusResponse | null> {
  const deadlineMs = Date.now() + STATUS_TIMEOUT_MS;
  return adminStub(channel)
    .unary('GetRaftStatus', { withoutDigest: true }, { deadlineMs })
    .catch(() => null);
}

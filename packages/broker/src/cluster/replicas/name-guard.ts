/*
 * Keeps a broker with other data from taking the name of a running broker group (ADR 0068).
 *
 * Invariants: a broker gives up its name only to a broker that responds or renews its registration,
 * because a registration can outlast its process. The broker group that has run longer keeps the
 * name. A refusal is stored, so that an automatic restart does not take the name while its owner
 * restarts. A replica that a recovery has excluded never has the name (ADR 0109). test/integration/routing/name-conflicts.test.ts checks these across brokers.
 */

import { createHash, randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  formatHostPort,
  MqError,
  nodeDisk,
  type Clock,
  type Logger,
  type WallMs,
} from '@raftmq/base';
import { type ClusterSecret } from '@raftmq/auth';
import {
  markedNameConflict,
  markExcluded,
  markNameConflict,
  markSuperseded,
  NAME_CONFLICT_FILE_NAME,
} from '@raftmq/broker-store';
import {
  internalAddressOf,
  finding,
  NameserverClient,
  type GroupRoute,
  type HealthFinding,
} from '@raftmq/protocol';
import { type NodeTls, type peerProto, type UnaryHandlers, type UnaryStub } from '@raftmq/rpc';
import { type BrokerSettings } from '../../config/settings.js';
import { type GroupAddresses } from '../nameservers/addresses.js';
import { PEER_SERVICE, PeerChannels } from '../peers/peer-calls.js';
import { detachCommand, type CopyGuard } from './copy-guard.js';
import { exclusionError, isExcludedBy, type KnownMembers } from './exclusion.js';
import { type Listing } from './group-recovery.js';

type Claim = peerProto.NameClaim;

/** The part of a claim that depends on the data directory. */
export type DataClaim = Pick<
  Claim,
  'dataId' | 'isFounder' | 'isAlone' | 'isLeader' | 'term' | 'memberIds'
>;

interface NameGuardOptions {
  readonly settings: BrokerSettings;
  readonly addresses: GroupAddresses;
  readonly copyGuard: Pick<CopyGuard, 'note'>;
  readonly startedAtMs: WallMs;
  readonly secret: ClusterSecret | null;
  readonly tls: Pick<NodeTls, 'outgoing'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Registers this broker again, because a later one may have replaced it at the NameServers. */
  readonly register: () => void;
  /** Called at most once, when this running broker must stop. */
  readonly onRefused: (error: unknown) => void;
  /** Called when this running broker learns that a recovery has excluded it. */
  readonly onExcluded: () => void;
}

/** A broker of this name, as one NameServer lists it. */
interface Registered extends Pick<Claim, 'address' | 'nodeId' | 'isLeader' | 'term'> {
  /** The time since it last renewed its registration. */
  readonly ageMs: number;
}

/** The broker that has the name. Its data ID is unknown if it does not respond. */
type Owner = Pick<Claim, 'address'> & Partial<Pick<Claim, 'dataId'>>;

const NO_DATA: DataClaim = {
  dataId: '',
  isFounder: false,
  isAlone: false,
  isLeader: false,
  term: 0,
  memberIds: [],
};
const CALL_TIMEOUT_MS = 2_000;
const POLL_MS = 500;
const REPORT_MS = 600_000;

/**
 * Identifies the data of a broker group.
 * @param secret of receipt handles, which the first leader writes to the log
 * @returns '' until the replica has applied that entry
 */
export function dataIdOf(secret: Buffer | null): string {
  if (secret === null) return '';
  return createHash('sha256').update('data ID').update(secret).digest('hex').slice(0, 16);
}

/** A slave has the data directory of its running master. The next start sets that data aside. */
export class CopyOfMaster extends Error {}

/** Compares this broker with others of its name, at startup and when a NameServer reports one. */
export class NameGuard {
  readonly #options: NameGuardOptions;
  readonly #name: string;
  readonly #startId = randomUUID();
  /** A broker that is starting is later than all others, whatever its clock says. */
  #startedAtMs: WallMs = Number.MAX_SAFE_INTEGER;
  #data = (): DataClaim => NO_DATA;
  #lastConflict = { address: '', startId: '', atMs: -Infinity };
  #isYielding = false;
  #isClosed = false;

  constructor(options: NameGuardOptions) {
    this.#options = options;
    this.#name = `${options.settings.cluster}/${options.settings.brokerGroup}`;
  }

  get dataId(): string {
    return this.#data().dataId;
  }

  /**
   * Checks a locked data directory before it gets an identity, which would tie it to the name.
   * @throws MqError CONFIG_INVALID if the name is in use
   */
  checkFounder(): Promise<void> {
    this.#data = (): DataClaim => ({ ...NO_DATA, isFounder: true });
    return this.#check();
  }

  /**
   * Checks the opened data, before the broker listens.
   * @throws MqError CONFIG_INVALID if the name is in use; CopyOfMaster
   */
  async start(data: () => DataClaim): Promise<void> {
    this.#data = data;
    await this.#check();
    this.#startedAtMs = this.#options.startedAtMs;
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Exchanges claims with the brokers that a NameServer has reported. */
  async compareWith(addresses: readonly string[]): Promise<void> {
    for (const other of await this.#exchange(addresses)) this.#compare(other);
  }

  /** Compares this running broker with the members that a NameServer has from the leader. */
  checkMembers(known: KnownMembers): void {
    if (isExcludedBy(this.#claim(), known)) this.#options.onExcluded();
  }

  /** What the NameServers know about this name; null if there are some, and none responds. */
  async listing(): Promise<Listing | null> {
    const routes = await this.#routes(true);
    if (routes === null) return null;
    const nodeIds = routes.flatMap(({ replicas }) => replicas.map(({ nodeId }) => nodeId));
    return { term: Math.max(0, ...routes.map(({ term }) => term)), nodeIds };
  }

  /** See `GroupRecoveryOptions.reserveTerm`. */
  async reserveTerm(term: number): Promise<number | null> {
    const addresses = this.#options.settings.namesrvAddr;
    if (addresses.length === 0) return 0;
    const client = this.#clientOf(addresses);
    return client.reserveTerm(this.#name, term).finally(() => client.close());
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    return {
      CompareClaims: {
        unary: (other) => {
          if (this.#hasSameName(other)) this.#compare(other);
          return this.#claim();
        },
      },
    };
  }

  findings(): HealthFinding[] {
    const { address, atMs } = this.#lastConflict;
    if (this.#options.clock.monotonicMs() - atMs > REPORT_MS) return [];
    return [
      finding(
        'name-conflict',
        { address },
        `the broker at ${address} has other data, and tried to use the name of this broker group`,
        'keep both data directories until you know which one has the messages of this broker group, and see "Two brokers have one name" in the troubleshooting guide',
      ),
    ];
  }

  async #check(): Promise<void> {
    const { namesrvAddr, dataDir } = this.#options.settings;
    if (namesrvAddr.length === 0) return;
    const owner = await this.#findOwner();
    if (owner !== null) await this.#refuse(owner);
    const address = await markedNameConflict(nodeDisk, dataDir, this.#name);
    if (address !== null) await this.#refuse({ address });
  }

  /** A slave gets everything from its master, so a clone of the master needs none of its own data. */
  async #joinIfCopyOf(others: readonly Claim[]): Promise<void> {
    const { settings, logger } = this.#options;
    const { brokerRole, brokerId, nodeId, dataDir } = settings;
    const master = others.find((other) => other.isLeader && other.nodeId === nodeId);
    if (brokerRole !== 'SLAVE' || master === undefined || !this.#isCopyOf(master)) return;
    logger.warn(
      { master: master.address },
      'data directory is a copy of the running master; joining as its slave with empty data',
    );
    await rm(`${dataDir}/${NAME_CONFLICT_FILE_NAME}`, { force: true });
    await markSuperseded(nodeDisk, dataDir, brokerId);
    throw new CopyOfMaster();
  }

  #isCopyOf({ dataId }: Owner): boolean {
    return this.dataId !== '' && dataId === this.dataId;
  }

  /**
   * A running broker that conflicts with this one, or null. If a registered one does
   * not respond, waits until its registration is renewed or expires.
   */
  async #findOwner(): Promise<Owner | null> {
    const { settings, clock, logger } = this.#options;
    let sinceMs = Infinity;
    for (;;) {
      const waitedMs = clock.monotonicMs() - sinceMs;
      const routes = (await this.#routes(false)) ?? [];
      const registered = routes.flatMap(registeredIn);
      const all = await this.#exchange(registered.map(({ address }) => address));
      await this.#joinIfCopyOf(all);
      const own = this.#claim();
      const others = all.filter((other) => !isExcluded(other, own));
      const isForeign = others.some((other) => hasOtherData(other, own));
      if (!isForeign && [...others, ...routes].some((known) => isExcludedBy(own, known))) {
        await markExcluded(nodeDisk, settings.dataDir);
        throw exclusionError(settings);
      }
      const silent = registered.filter(
        (one) =>
          [own, ...all].every(({ address }) => address !== one.address) &&
          !isExcludedBy(one, own) &&
          conflicts({ ...own, ...NO_DATA, ...one }, own),
      );
      const owner =
        others.find((other) => conflicts(other, own)) ??
        silent.find(({ ageMs }) => ageMs < waitedMs);
      if (owner !== undefined || silent.length === 0) return owner ?? null;
      if (sinceMs === Infinity) {
        sinceMs = clock.monotonicMs();
        logger.warn(
          { address: silent[0]!.address },
          'waiting for the registration of an unreachable broker with this name to expire',
        );
      }
      // A timer of the clock would not keep a starting process alive.
      await sleep(POLL_MS);
    }
  }

  #compare(other: Claim): void {
    const { clock, logger, register, onRefused, onExcluded } = this.#options;
    const own = this.#claim();
    if (isExcluded(own, other)) return onExcluded();
    if (isExcluded(other, own)) return;
    const isLater = isEarlier(other, own);
    if (!(isLater ? conflicts(other, own) : conflicts(own, other))) return;
    const { address, startId } = other;
    if (startId !== this.#lastConflict.startId) {
      logger.error({ address }, 'a broker with other data uses the name of this broker group');
      register();
    }
    this.#lastConflict = { address, startId, atMs: clock.monotonicMs() };
    if (isLater && !this.#isYielding) this.#yieldTo(other).catch(onRefused);
  }

  /** Gives up the name, unless another replica of this broker group started before `other`. */
  async #yieldTo(other: Claim): Promise<void> {
    this.#isYielding = true;
    const peers = this.#options.addresses.forPeers();
    const claims = await this.#exchange(peers.map(({ host, port }) => formatHostPort(host, port)));
    const isOwner = claims.some((peer) => peer.dataId === this.dataId && isEarlier(peer, other));
    if (!isOwner && !this.#isClosed) await this.#refuse(other);
    this.#isYielding = false;
  }

  async #refuse(owner: Owner): Promise<never> {
    const { address } = owner;
    const { dataDir, brokerGroup } = this.#options.settings;
    await markNameConflict(nodeDisk, dataDir, this.#name, address);
    const forCopy = `To make a copy a slave, set brokerRole=SLAVE and brokerId=1; to make it a separate cluster, run ${detachCommand(dataDir)}`;
    // A data directory belongs to the name under which it was created.
    const rename = `which has other data. Set another brokerGroup (brokerName in broker.conf)${this.dataId === '' ? '' : ' and a new, empty dataDir'}`;
    const remedy = this.#isCopyOf(owner)
      ? `and ${dataDir} is a copy of its data. ${forCopy}`
      : owner.dataId === undefined && this.dataId !== ''
        ? `${rename}, unless ${dataDir} is a copy. ${forCopy}`
        : rename;
    throw new MqError(
      'CONFIG_INVALID',
      `the name ${brokerGroup} is already used by the broker at ${address}, ${remedy}. If this broker is to have the name, stop the other broker group permanently, and delete ${dataDir}/${NAME_CONFLICT_FILE_NAME}`,
    );
  }

  #claim(): Claim {
    const { settings, addresses } = this.#options;
    const { cluster, brokerGroup, nodeId } = settings;
    const address = formatHostPort(addresses.internal.host, addresses.internal.port);
    const start = { startId: this.#startId, startedAtMs: this.#startedAtMs };
    return { cluster, brokerGroup, nodeId, address, ...start, ...this.#data() };
  }

  /** An outdated or shared address can lead to this broker, or to another broker group. */
  #hasSameName({ cluster, brokerGroup, startId }: Claim): boolean {
    return `${cluster}/${brokerGroup}` === this.#name && startId !== this.#startId;
  }

  /** This name at each NameServer that lists it; null if there are NameServers, and none responds. */
  async #routes(withAbsentPairs: boolean): Promise<GroupRoute[] | null> {
    const { settings } = this.#options;
    const ask = async (nameserver: string): Promise<readonly GroupRoute[] | null> => {
      const client = this.#clientOf([nameserver]);
      const groups = await client.cluster(withAbsentPairs).catch(() => null);
      client.close();
      return groups;
    };
    const responses = await Promise.all(settings.namesrvAddr.map(ask));
    if (responses.length > 0 && responses.every((groups) => groups === null)) return null;
    return responses
      .flatMap((groups) => groups ?? [])
      .filter(({ cluster, brokerGroup }) => `${cluster}/${brokerGroup}` === this.#name);
  }

  #clientOf(addresses: readonly string[]): NameserverClient {
    const { secret, tls } = this.#options;
    const security = { sign: secret?.signCall, tls: tls.outgoing };
    return new NameserverClient({ addresses, ...security, timeoutMs: CALL_TIMEOUT_MS });
  }

  /** The claims of the other brokers of this name that respond at these addresses. */
  async #exchange(addresses: readonly string[]): Promise<Claim[]> {
    const { secret, tls, copyGuard } = this.#options;
    const channels = new PeerChannels(secret, tls.outgoing, copyGuard);
    const own = this.#claim();
    const ask = async (address: string): Promise<Claim[]> => {
      const stub: UnaryStub<peerProto.Peer> = channels.to(address).service(PEER_SERVICE);
      const deadlineMs = Date.now() + CALL_TIMEOUT_MS;
      const claim = await stub.unary('CompareClaims', own, { deadlineMs }).catch(() => null);
      return claim === null ? [] : [claim];
    };
    const claims = await Promise.all([...new Set(addresses)].map(ask));
    channels.close();
    return claims.flat().filter((other) => this.#hasSameName(other));
  }
}

function registeredIn({ replicas, leaderId, term }: GroupRoute): Registered[] {
  return replicas.map((replica) => ({
    address: internalAddressOf(replica),
    nodeId: replica.nodeId,
    ageMs: replica.ageMs,
    isLeader: replica.nodeId === leaderId,
    term,
  }));
}

function hasOtherData(a: Claim, b: Claim): boolean {
  return a.dataId !== b.dataId && a.dataId !== '' && b.dataId !== '';
}

function isExcluded(claim: Claim, by: Claim): boolean {
  return !hasOtherData(claim, by) && isExcludedBy(claim, by);
}

function isEarlier(a: Claim, b: Claim): boolean {
  return a.startedAtMs === b.startedAtMs ? a.startId < b.startId : a.startedAtMs < b.startedAtMs;
}

/** Whether two running brokers cannot be replicas of one broker group. */
function conflicts(earlier: Claim, later: Claim): boolean {
  if (hasOtherData(earlier, later)) return true;
  // A copy has the data ID of its original. Raft resolves a replica that replaces another.
  if (earlier.nodeId === later.nodeId) return later.isFounder || later.isAlone;
  return later.isAlone && earlier.isLeader;
}

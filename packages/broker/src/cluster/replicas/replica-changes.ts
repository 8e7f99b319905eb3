/*
 * The replicas of one broker group: the membership at startup, adding, removing and replacing a
 * replica, and master-slave pairs. The membership in the log takes precedence over the settings.
 */

import { errorText, formatHostPort, MqError, type SchedulingClock } from '@raftmq/base';
import {
  type ChangeRefusal,
  type MemberChange,
  type RaftDriver,
  type TcpTransport,
} from '@raftmq/raft';
import { type adminProto, type RpcChannel } from '@raftmq/rpc';
import { type GroupAddresses } from '../nameservers/addresses.js';
import {
  memberAddress,
  PEER_FORM,
  readPeer,
  readWitness,
  type NodeSettings,
  type Peer,
  type WitnessPeer,
} from '../../config/node-settings.js';
import { adminStub } from '../peers/peer-calls.js';
import { probePort } from '../peers/probe-port.js';

const STATUS_TIMEOUT_MS = 2_000;
/** A replica that has not responded for this long is reported as `connecting`. */
const SILENT_MS = 1_000;

type Stage = 'waiting' | 'connecting' | 'installing' | 'learning' | 'committing' | 'done';

/** `ChangeReplicasResponse` of `admin.proto`. */
interface ChangeProgress {
  readonly stage: Stage;
  readonly entriesBehind: number;
  readonly voters: readonly number[];
  readonly warning: string;
  readonly lackedArchive: adminProto.LackedArchive | null;
}

export interface ReplicaChangesOptions {
  readonly settings: NodeSettings;
  readonly driver: Pick<RaftDriver, 'status' | 'changeMembers' | 'transferLeadership'>;
  readonly transport: Pick<TcpTransport, 'listen' | 'port'>;
  readonly formatVersion: () => number;
  readonly removed: () => readonly number[];
  /** See `ArchiveCopies`. */
  readonly copies: {
    checkRemoval(nodeId: number, allowsMessageLoss: boolean): Promise<string>;
    lackedAt(nodeId: number): Promise<adminProto.LackedArchive | null>;
    successor(): Promise<number | null>;
  };
  readonly addresses: GroupAddresses;
  readonly channel: (address: string) => RpcChannel;
  /** The Raft driver's clock. */
  readonly clock: SchedulingClock;
}

/**
 * Raft membership changes at the leader: add, remove or replace a replica. Stateless: the caller
 * repeats the same request, at whichever replica is the leader, until the change is done.
 */
export class ReplicaChanges {
  readonly #options: ReplicaChangesOptions;

  constructor(options: ReplicaChangesOptions) {
    this.#options = options;
  }

  /**
   * Starts the change unless it is already in the log, and reports its progress.
   * @throws MqError BAD_REQUEST, PRECONDITION_FAILED; nothing was changed
   */
  async advance({
    kind,
    replica,
    allowMessageLoss,
  }: adminProto.ChangeReplicasRequest): Promise<ChangeProgress> {
    if (kind === 'remove') {
      if (/^\d{1,2}$/.test(replica)) return this.#remove(Number(replica), allowMessageLoss);
      throw new MqError(
        'BAD_REQUEST',
        `"${replica}" is not a replica id: see "raftmq raft status"`,
      );
    }
    if (kind !== 'add' && kind !== 'replace')
      throw new MqError(
        'BAD_REQUEST',
        `the kind of change is "${kind}"; it must be add, remove or replace`,
      );
    const witness = readWitness(replica);
    if (witness !== null && kind === 'add') return this.#addWitness(witness);
    if (witness !== null)
      throw refused(
        'a witness is not replaced: start it with an empty data directory at its address, or remove it and add one with a new id',
      );
    const peer = readPeer(replica);
    if (peer !== null) return this.#addOrReplace(kind, peer, allowMessageLoss);
    throw new MqError('BAD_REQUEST', `the replica is "${replica}"; it must read ${PEER_FORM}`);
  }

  async #remove(id: number, allowsLoss: boolean): Promise<ChangeProgress> {
    const { driver, settings, removed, copies } = this.#options;
    if (removed().includes(id))
      return this.#progress(driver.status().membersCommitted ? 'done' : 'committing');
    if (id !== settings.nodeId)
      return this.#begin({ kind: 'remove', id }, 'committing', allowsLoss);
    if (driver.status().witness !== null) throw this.#refusal('has-witness', id);
    if (this.#options.addresses.voters.length === 1)
      throw refused(`replica ${id} is the last one of its group: add another one first`);
    await copies.checkRemoval(id, allowsLoss);
    await driver.transferLeadership(await copies.successor());
    return this.#progress('waiting');
  }

  async #addWitness(peer: WitnessPeer): Promise<ChangeProgress> {
    const { driver, settings } = this.#options;
    const { witness, slaveId, slaveMode, peersConnected, membersCommitted } = driver.status();
    const { nodeId: id, host, port } = peer;
    const address = formatHostPort(host, port);
    if (slaveId !== null && !peersConnected.includes(slaveId))
      throw refused(`slave ${slaveId} is down and has to become a voter too: start it`);
    if (witness?.id === id && witness.address === address) {
      if (witness.isActive && membersCommitted) return this.#progress('done');
      return this.#progress(witness.isConnected ? 'committing' : 'connecting');
    }
    // A typo must not use up an id.
    if ((await probePort(peer, STATUS_TIMEOUT_MS)) !== 'open')
      throw refused(
        `the leader cannot reach ${address}: there, run "raftmq witness --cluster ${settings.cluster} --broker-group ${settings.brokerGroup} --node-id ${id} --raft-port ${port} --data-dir DIRECTORY", with the files from "raftmq init witness"`,
      );
    const progress = await this.#begin({ kind: 'add-witness', id, address }, 'connecting', false);
    if (slaveMode !== 'async' || progress.stage === 'waiting') return progress;
    return {
      ...progress,
      warning: 'replication becomes synchronous: sends wait for both replicas',
    };
  }

  async #addOrReplace(
    kind: 'add' | 'replace',
    peer: Peer,
    allowsLoss: boolean,
  ): Promise<ChangeProgress> {
    const { driver, removed } = this.#options;
    const id = peer.nodeId;
    const address = memberAddress(peer);
    const member = driver.status().members.find((each) => each.id === id);
    const { slaveId, peersConnected } = driver.status();
    if (member?.slave !== undefined)
      throw refused(
        `replica ${id} is the slave of this pair, and attaches by itself. To grow the pair into a group of three, add a replica with a new id`,
      );
    if (slaveId !== null && member === undefined && !peersConnected.includes(slaveId))
      throw refused(`slave ${slaveId} is down and has to become a voter too: start or remove it`);
    if (member?.address === address) return this.#progressWithArchive(id);
    if (removed().includes(id)) throw this.#refusal('id-used-before', id);
    if (kind === 'add' && member?.voter === true) throw this.#refusal('known-id', id);
    if (kind === 'replace' && member === undefined) throw this.#refusal('unknown-id', id);
    await this.#checkJoiningBroker(peer, member === undefined);
    // Adding an existing learner again corrects its address.
    return this.#begin(
      { kind: member === undefined ? 'add' : 'replace', id, address },
      'connecting',
      allowsLoss,
    );
  }

  async #begin(change: MemberChange, then: Stage, allowsLoss: boolean): Promise<ChangeProgress> {
    const { driver, copies } = this.#options;
    const { kind, id } = change;
    const dropsLog =
      (kind === 'remove' || kind === 'replace') && id !== driver.status().witness?.id;
    const warning = dropsLog ? await copies.checkRemoval(id, allowsLoss) : '';
    const refusal = driver.changeMembers(change, await this.#knownAddresses(change));
    if (refusal === null) return { ...this.#progress(then), warning };
    const { membersCommitted, peersConnected } = driver.status();
    const isTemporary =
      refusal === 'not-ready' ||
      (refusal === 'change-in-progress' && !membersCommitted) ||
      (refusal === 'still-there' && !peersConnected.includes(change.id));
    if (isTemporary) return this.#progress('waiting');
    throw this.#refusal(refusal, change.id);
  }

  /** A single-replica group opens its Raft port only now. */
  async #knownAddresses({ kind }: MemberChange): Promise<ReadonlyMap<number, string>> {
    const { addresses, transport, settings } = this.#options;
    const known = new Map(addresses.peers.map((peer) => [peer.nodeId, memberAddress(peer)]));
    if (kind !== 'add') return known;
    await transport.listen().catch((error: unknown) => {
      throw refused(`${errorText(error)}. Start replica ${settings.nodeId} with another raftPort`);
    });
    const { nodeId } = settings;
    const own = addresses.ownPeer(transport.port);
    return known.has(nodeId) ? known : known.set(nodeId, memberAddress(own));
  }

  /** Verifies the new broker, so that a typo neither uses up an id nor adds a foreign log. */
  async #checkJoiningBroker(peer: Peer, isNew: boolean): Promise<void> {
    const { nodeId, raftHost, raftPort, grpcHost, grpcPort } = peer;
    const { cluster, brokerGroup: group } = this.#options.settings;
    const address = formatHostPort(grpcHost, grpcPort);
    const advice = `start it with an empty data directory and --join true --cluster ${cluster} --broker-group ${group} --node-id ${nodeId} (in broker.conf: join=true and nodeId=${nodeId})`;
    const found = await adminStub(this.#options.channel(address))
      .unary(
        'GetRaftStatus',
        { withoutDigest: true },
        { deadlineMs: Date.now() + STATUS_TIMEOUT_MS },
      )
      .catch(async (error: unknown) => {
        const raft = await probePort({ host: raftHost, port: raftPort }, STATUS_TIMEOUT_MS);
        const remedy =
          raft === 'open'
            ? `its Raft port ${raftPort} is open, so check the last address and the firewall. mqbroker serves gRPC on listenPort (10911 by default), and on 8081 only with --enable-proxy`
            : advice;
        throw refused(
          `the leader cannot reach a broker at ${address} (${errorText(error)}): ${remedy}`,
        );
      });
    if (found.cluster !== cluster || found.brokerGroup !== group || found.nodeId !== nodeId)
      throw refused(
        `the broker at ${address} is replica ${found.nodeId} of ${found.brokerGroup} in ${found.cluster}: correct the address, or ${advice}`,
      );
    const formatVersion = this.#options.formatVersion();
    if (found.formatVersionMax < formatVersion)
      throw refused(
        `the broker at ${address} is too old for format version ${formatVersion} of ${group}: upgrade it`,
      );
    // A replacement may reuse the lost machine's disk.
    const isOwnGroup = found.recovery !== 'lost-disk' && (isNew || found.voters.length === 1);
    if (isOwnGroup || (isNew && found.voters.includes(nodeId) && found.lastIndex > 0))
      throw refused(`the broker at ${address} has already formed its own broker group: ${advice}`);
  }

  async #progressWithArchive(id: number): Promise<ChangeProgress> {
    const progress = this.#progressOf(id);
    if (progress.stage === 'waiting' || progress.stage === 'connecting') return progress;
    return { ...progress, lackedArchive: await this.#options.copies.lackedAt(id) };
  }

  #progressOf(id: number): ChangeProgress {
    const { driver, addresses, clock } = this.#options;
    const status = driver.status();
    const peer = status.peers.find((each) => each.id === id);
    if (peer === undefined)
      return this.#progress(id === status.id && status.membersCommitted ? 'done' : 'waiting');
    const isResponsive =
      status.peersConnected.includes(id) && clock.monotonicMs() - peer.contactMs < SILENT_MS;
    if (!isResponsive || peer.state === 'probe') return this.#progress('connecting');
    if (peer.state === 'needs-install') return this.#progress('installing');
    if (peer.recovery !== 'none' || !addresses.voters.includes(id))
      return this.#progress(
        'learning',
        status.lastIndex - Math.max(peer.matchIndex, status.firstIndex - 1),
      );
    return this.#progress(status.membersCommitted ? 'done' : 'committing');
  }

  #progress(stage: Stage, entriesBehind = 0): ChangeProgress {
    return {
      stage,
      entriesBehind,
      voters: this.#options.addresses.voters,
      warning: '',
      lackedArchive: null,
    };
  }

  #refusal(refusal: Exclude<ChangeRefusal, 'not-ready'>, id: number): MqError {
    const { members, witness } = this.#options.driver.status();
    const ids = members.map((member) => member.id).join(', ');
    const learner = members.find(({ voter, slave }) => !voter && slave === undefined)?.id;
    const stillThere = `replica ${id} is still running: stop it first; or add the new machine with a new id, and then remove this one`;
    const reasons = {
      'change-in-progress': `replica ${learner} is still being added: wait for it, or cancel that with "raftmq raft remove"`,
      'unknown-id': `replica ${id} is not in this group; its replicas are ${ids}`,
      'not-two': `a witness needs exactly two replicas, and the group has the replicas ${ids}: first use "raftmq raft ${members.length > 2 ? 'remove' : 'add'}" until it has two`,
      'has-witness': `the group has witness ${witness?.id}: remove it first with "raftmq raft remove". For a lost machine, use "raftmq raft replace" instead`,
      'sole-copy': `witness ${id} is needed while only one replica has the newest messages: start the other replica first`,
      'known-id': `the group has a replica ${id}: give the new one another id, or use "raftmq raft replace" if it replaces a lost machine`,
      'id-used-before': `replica ${id} was removed, and its id cannot be reused: choose an id other than ${[...this.#options.removed(), ids].join(', ')}`,
      'no-majority': `without replica ${id} the reachable replicas would not be a majority: first start, replace or remove those that "raftmq raft status" shows as down`,
      leads: stillThere,
      'still-there': stillThere,
      'not-alone': `the group has the replicas ${ids}, and only a single replica takes a slave`,
      'too-many': `the group has ${members.length} replicas, which is the maximum: remove one first`,
      'address-too-long': `the addresses of replica ${id} are too long: use shorter host names`,
    };
    return refused(reasons[refusal]);
  }
}

function refused(message: string): MqError {
  return new MqError('PRECONDITION_FAILED', message);
}

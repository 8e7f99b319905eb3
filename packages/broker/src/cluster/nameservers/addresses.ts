import { formatHostPort, tryParseHostPort } from '@raftmq/base';
import { slaveOf, type Member } from '@raftmq/raft';

import { brokerDefaults, parseStoredHost, type StoredHost } from '@raftmq/protocol';
import { type ReplicaAddress } from '../../messaging.js';
import {
  advertisedHost,
  listedGrpcPort,
  readPeer,
  routeAddressOf,
  storeAddress,
  type Peer,
} from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

/**
 * The addresses of this broker group's replicas. Replicas reach each other at the addresses in the
 * Raft log, or in `peers` until the log has any. Clients use the address that each replica
 * advertises when it connects, or the listed one until then.
 */
export class GroupAddresses {
  readonly #settings: BrokerSettings;
  readonly #configured: readonly Peer[];
  #peers: readonly Peer[];
  #voters: readonly number[];
  #slaveId: number | null = null;
  readonly #grpcPort: () => number;
  readonly #advertised = new Map<number, ReplicaAddress>();
  /** Host of this replica by its own settings. */
  readonly host: string;

  /** @param grpcPort the port that this replica listens on, once it does */
  constructor(settings: BrokerSettings, peers: readonly Peer[], grpcPort: () => number) {
    this.#settings = settings;
    this.#configured = peers;
    this.#peers = peers;
    this.#voters = peers.length === 0 ? [settings.nodeId] : peers.map(({ nodeId }) => nodeId);
    this.#grpcPort = grpcPort;
    this.host = advertisedHost(settings, peers);
  }

  /** Applies a membership change. */
  follow(members: readonly Member[]): void {
    this.#voters = members.filter(({ voter }) => voter).map(({ id }) => id);
    this.#slaveId = slaveOf(members)?.id ?? null;
    // A single replica uses its configured address, not the one in the log.
    const isSingleReplica = members.every(({ id }) => id === this.#settings.nodeId);
    this.#peers = members.flatMap(
      ({ id, address }) =>
        (isSingleReplica ? null : readPeer(`${id}@${address}`)) ??
        lineOf(this.#configured, id) ??
        [],
    );
  }

  /** Ids of the replicas that vote, ascending. */
  get voters(): readonly number[] {
    return this.#voters;
  }

  /** This replica's role in a master-slave pair, according to its log; '' in other groups. */
  get pairRole(): 'master' | 'slave' | '' {
    const { nodeId } = this.#settings;
    if (this.#slaveId === nodeId) return 'slave';
    return this.#slaveId !== null && this.#voters.includes(nodeId) ? 'master' : '';
  }

  /** Whether clients may be sent to the replica: it is a voter or a slave, and not a learner. */
  serves(nodeId: number): boolean {
    return nodeId === this.#slaveId || this.#voters.includes(nodeId);
  }

  /**
   * This replica's entry for the log, with the ports that it listens on now.
   * @param raftPort the open Raft port
   */
  ownPeer(raftPort: number): Peer {
    const { host } = this;
    const { nodeId } = this.#settings;
    return { nodeId, raftHost: host, raftPort, grpcHost: host, grpcPort: this.#grpcPort() };
  }

  /** All replicas, learners too; none in a group of one without `peers`. */
  get peers(): readonly Peer[] {
    return this.#peers;
  }

  /** The advertised client address of this replica. */
  get own(): ReplicaAddress {
    const { nodeId, advertisedHost: givenHost, advertisedPort } = this.#settings;
    // A port in `peers` may be one that a proxy or container maps to ours.
    const peer = lineOf(this.#peers, nodeId);
    const port = advertisedPort === 0 ? (listedGrpcPort(peer) ?? this.#grpcPort()) : advertisedPort;
    return { nodeId, host: givenHost === '' ? (peer?.grpcHost ?? this.host) : givenHost, port };
  }

  /**
   * The client address sent to other replicas; '' = use the one in their log, which may be newer.
   */
  get advertised(): string {
    const { nodeId, advertisedHost: givenHost, advertisedPort } = this.#settings;
    const peer = lineOf(this.#configured, nodeId);
    const isConfigured = peer !== undefined && this.#peers.includes(peer);
    const isListed = listedGrpcPort(lineOf(this.#peers, nodeId)) !== undefined;
    const isKnown = isListed || this.#peers.length === 0;
    if (!isConfigured && isKnown && givenHost === '' && advertisedPort === 0) return '';
    return formatHostPort(
      this.host,
      advertisedPort === 0 ? (listedGrpcPort(peer) ?? this.#grpcPort()) : advertisedPort,
    );
  }

  /** The dedicated port for remoting clients; null = they share the gRPC port. */
  get remotingPort(): number | null {
    const { remotingPort, grpcPort, advertisedPort } = this.#settings;
    if (remotingPort !== 0) return remotingPort === grpcPort ? null : remotingPort;
    // A non-default port suggests several brokers per machine or a port mapping: do not claim
    // 10911.
    const isUsual =
      grpcPort === brokerDefaults.grpcPort && advertisedPort === 0 && this.own.port === grpcPort;
    return isUsual ? brokerDefaults.remotingPort : null;
  }

  /** The `host:port` in remoting routes. */
  get remotingAddress(): string {
    const { remotingRouteAddress: pattern, brokerGroup } = this.#settings;
    const { host, port } =
      pattern === ''
        ? { host: this.own.host, port: this.remotingPort ?? this.own.port }
        : routeAddressOf(pattern, brokerGroup, 'remotingRouteAddress');
    return formatHostPort(host, port);
  }

  /** The port that remoting clients with `vipChannelEnabled` derive; null = not opened. */
  get vipPort(): number | null {
    const { vipChannel, grpcPort } = this.#settings;
    const port = (this.remotingPort ?? 0) - brokerDefaults.vipPortBelow;
    return vipChannel && port > 0 && port !== grpcPort ? port : null;
  }

  /** The store host in messages: the remoting address, as an IP address because no name fits. */
  get storeHost(): StoredHost {
    return parseStoredHost(storeAddress(this.host, this.remotingPort ?? this.own.port));
  }

  /** Records the client address that a peer advertises. */
  learn(nodeId: number, address: string): void {
    const place = tryParseHostPort(address);
    if (place === null) this.#advertised.delete(nodeId);
    else this.#advertised.set(nodeId, { nodeId, ...place });
  }

  /** The replicas that clients are sent to: no learners. */
  forRoutes(): readonly ReplicaAddress[] {
    const all = this.forClients();
    return this.#peers.length <= this.#voters.length
      ? all
      : all.filter(({ nodeId }) => this.serves(nodeId));
  }

  /** All replicas of the group as clients reach them, ascending by id. */
  forClients(): readonly ReplicaAddress[] {
    const { own } = this;
    if (this.#peers.length === 0) return [own];
    return this.forPeers().map((peer) =>
      peer.nodeId === own.nodeId ? own : (this.#advertised.get(peer.nodeId) ?? peer),
    );
  }

  /** All replicas of the group as they reach each other, ascending by id. */
  forPeers(): readonly ReplicaAddress[] {
    if (this.#peers.length === 0) return [this.own];
    return this.#peers.map((peer) => {
      const { nodeId, grpcHost: host, grpcPort } = peer;
      const advertised = nodeId === this.#settings.nodeId ? this.own : this.#advertised.get(nodeId);
      return { nodeId, host, port: listedGrpcPort(peer) ?? advertised?.port ?? grpcPort };
    });
  }

  /** `host:port` of a replica's raft port; '' in a group of one. */
  raft(nodeId: number): string {
    const peer = lineOf(this.#peers, nodeId);
    return peer === undefined ? '' : formatHostPort(peer.raftHost, peer.raftPort);
  }
}

/** Whether remoting routes name one address for several replicas, as behind a load balancer. */
export function isAddressShared(
  settings: Pick<BrokerSettings, 'remotingRouteAddress'>,
  addresses: Pick<GroupAddresses, 'forRoutes'>,
): boolean {
  const all = addresses.forRoutes().map(({ host, port }) => formatHostPort(host, port));
  return settings.remotingRouteAddress !== '' || new Set(all).size < all.length;
}

function lineOf(peers: readonly Peer[], nodeId: number): Peer | undefined {
  return peers.find((peer) => peer.nodeId === nodeId);
}

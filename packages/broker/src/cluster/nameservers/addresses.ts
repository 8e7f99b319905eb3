import { isIP } from 'node:net';
import { BoundedMap, formatHostPort, tryParseHostPort, type HostPort } from '@raftmq/base';
import { raftAddressOf, slaveOf, type Member } from '@raftmq/raft';

import { brokerDefaults, parseStoredHost, type StoredHost } from '@raftmq/protocol';
import { type ReplicaAddress } from '../../messaging.js';
import {
  advertisedHost,
  internalHost,
  listedGrpcPort,
  memberAddress,
  readPeer,
  routeAddressOf,
  storeAddress,
  type Peer,
} from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

/**
 * How a client has reached this broker group: at an internal address, at an advertised one, or at
 * one that the brokers do not know, such as a published port.
 */
type Network = 'internal' | 'advertised' | 'unknown';

const CALLED_ADDRESSES_MAX = 16;

/** What the addresses depend on once the data directory is open. */
interface RaftSide {
  /** The port that the Raft transport listens on. */
  readonly port: () => number;
  /** Whether the data directory is a suspected copy. */
  readonly isCopy: () => boolean;
}

/**
 * The addresses of this broker group's replicas (ADR 0083). Each has an internal address, the only
 * one that brokers use. Clients outside use the address that each replica advertises when it connects,
 * or the internal one until then.
 *
 * The internal addresses follow ADR 0110. This replica is where its settings say, and a peer is where
 * the Raft transport has reached it. A suspected copy uses no other address.
 */
export class GroupAddresses {
  readonly #settings: BrokerSettings;
  readonly #configured: readonly Peer[];
  /** The addresses in the log, or in `peers` until the log has any. */
  #listed: readonly Peer[];
  /** The member addresses at which the peers were reached. */
  #reached: ReadonlyMap<number, string> = new Map();
  /** Raft addresses of this replica at which a peer has reached it. */
  readonly #calledAt = new BoundedMap<string, true>(CALLED_ADDRESSES_MAX);
  #peers: readonly Peer[];
  /** See {@link #findKeptLine}. */
  #keptLine: Peer | undefined;
  readonly #raft: RaftSide;
  #memberIds: readonly number[];
  #voters: readonly number[];
  #slaveId: number | null = null;
  readonly #grpcPort: () => number;
  readonly #advertised = new Map<number, ReplicaAddress>();
  /** The internal ports that peers have named, for entries of `peers` with `auto`. */
  readonly #internalPorts = new Map<number, number>();
  /** The internal addresses that peers have named in their {@link introduction}. */
  readonly #introduced = new Map<number, ReplicaAddress>();
  /** The hosts of this replica by its own settings. */
  #advertisedHost: string;
  readonly #internalHost: string;
  /** What {@link advertise} has changed. */
  #changed: Partial<HostPort> = {};
  #storeHost: StoredHost | null = null;
  #isFloatingRouted = false;

  /** @param grpcPort the port that this replica listens on, once it does */
  constructor(
    settings: BrokerSettings,
    peers: readonly Peer[],
    grpcPort: () => number,
    raft: RaftSide = { port: () => settings.raftPort, isCopy: () => false },
  ) {
    this.#raft = raft;
    this.#listed = peers;
    this.#settings = settings;
    this.#configured = peers;
    this.#peers = peers;
    this.#voters = peers.length === 0 ? [settings.nodeId] : peers.map(({ nodeId }) => nodeId);
    this.#memberIds = this.#voters;
    this.#grpcPort = grpcPort;
    this.#advertisedHost = advertisedHost(settings, peers);
    this.#internalHost = internalHost(settings, peers);
  }

  /** Changes the advertised address for both protocols. The listeners and the internal address stay. */
  advertise(change: Partial<HostPort>): void {
    this.#changed = { ...this.#changed, ...change };
    this.#advertisedHost = change.host ?? this.#advertisedHost;
    this.#storeHost = null;
  }

  /** Sets whether routes name the floating address. */
  routeFloating(isRouted: boolean): void {
    this.#isFloatingRouted = isRouted;
    this.#storeHost = null;
  }

  /** The master's address for remoting clients while routes name the floating address; else null. */
  get floating(): HostPort | null {
    const { floatingAddress: host } = this.#settings;
    return this.#isFloatingRouted ? { host, port: this.remotingPort ?? this.#grpcPort() } : null;
  }

  /** The port that {@link advertise} has set. */
  get changedPort(): number | undefined {
    return this.#changed.port;
  }

  /** Applies a membership change. */
  follow(members: readonly Member[]): void {
    this.#memberIds = members.map(({ id }) => id);
    this.#voters = members.filter(({ voter }) => voter).map(({ id }) => id);
    this.#slaveId = slaveOf(members)?.id ?? null;
    // A single replica uses its configured address, not the one in the log.
    const isSingleReplica = members.every(({ id }) => id === this.#settings.nodeId);
    this.#listed = members.flatMap(
      ({ id, address }) =>
        (isSingleReplica ? null : readPeer(`${id}@${address}`)) ??
        lineOf(this.#configured, id) ??
        [],
    );
    this.#update();
  }

  /**
   * Records the member addresses at which the Raft transport has reached the peers.
   * @returns whether one has changed
   */
  reach(addresses: ReadonlyMap<number, string>): boolean {
    // A copy has no other address for a peer that is restarting.
    const reached = this.#raft.isCopy() ? new Map([...this.#reached, ...addresses]) : addresses;
    if (JSON.stringify([...reached]) === JSON.stringify([...this.#reached])) return false;
    this.#reached = reached;
    this.#update();
    return true;
  }

  /**
   * Records that a peer has reached this replica.
   * @param address the `host:port` that it has dialed; '' = the logged one
   * @returns whether that address is new
   */
  calledAt(address: string): boolean {
    const called = address || raftOf(lineOf(this.#listed, this.#settings.nodeId));
    if (this.#calledAt.has(called)) return false;
    this.#calledAt.set(called, true);
    this.#update();
    return true;
  }

  /**
   * The current address of a member, as a membership entry stores it: of this replica, or of a replica
   * or witness that it has been connected to in both directions. null for any other.
   */
  memberAddressOf(nodeId: number): string | null {
    if (nodeId !== this.#settings.nodeId) return this.#reached.get(nodeId) ?? null;
    return memberAddress(this.#keptLine ?? this.#lineBySettings);
  }

  /** Whether this replica's address is not the one in its log, and no peer has reached it there. */
  get isUnconfirmed(): boolean {
    const { nodeId } = this.#settings;
    const listed = raftOf(lineOf(this.#listed, nodeId));
    const current = raftAddressOf(this.memberAddressOf(nodeId)!);
    return listed !== '' && listed !== current && !this.#calledAt.has(current);
  }

  #update(): void {
    this.#storeHost = null;
    this.#keptLine = this.#findKeptLine();
    const own = this.#keptLine ?? this.#lineBySettings;
    // If this replica has moved, `peers` is newer than the log.
    const newer = raftOf(own) === raftOf(lineOf(this.#listed, own.nodeId)) ? [] : this.#configured;
    this.#peers = this.#listed.map((listed) => {
      const { nodeId } = listed;
      if (nodeId === own.nodeId) return own;
      const reached = readPeer(`${nodeId}@${this.#reached.get(nodeId) ?? ''}`);
      return reached ?? lineOf(newer, nodeId) ?? listed;
    });
  }

  get #lineBySettings(): Peer {
    return this.#configuredLine ?? this.ownPeer(this.#raft.port());
  }

  /** A master-slave pair does not use `peers`. */
  get #configuredLine(): Peer | undefined {
    return this.#slaveId === null ? lineOf(this.#configured, this.#settings.nodeId) : undefined;
  }

  /**
   * This replica's address in the log, if it is known to lead here. Without `peers`, the settings
   * cannot express all that "raft add" can, such as a mapped port. A pair logs its settings.
   */
  #findKeptLine(): Peer | undefined {
    const { nodeId } = this.#settings;
    if (this.#configured.length > 0 || this.#slaveId !== null || this.#raft.isCopy())
      return undefined;
    const logged = lineOf(this.#listed, nodeId);
    const address = raftOf(logged);
    const leadsHere = address === raftOf(this.#lineBySettings) || this.#calledAt.has(address);
    return leadsHere ? logged : undefined;
  }

  /** Ids of all replicas, including those whose address is unknown or may not be used. */
  get memberIds(): readonly number[] {
    return this.#memberIds;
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
    const host = this.#internalHost;
    const { nodeId } = this.#settings;
    return { nodeId, raftHost: host, raftPort, grpcHost: host, grpcPort: this.#internalPort };
  }

  /** All replicas, learners too; none in a group of one without `peers`. To call one, see {@link forPeers}. */
  get peers(): readonly Peer[] {
    return this.#peers;
  }

  /** Ids of the other replicas, learners too. */
  get otherIds(): readonly number[] {
    return this.#peers.map(({ nodeId }) => nodeId).filter((id) => id !== this.#settings.nodeId);
  }

  /** The replicas whose addresses may be used. Even the `peers` of a copy may be its original's. */
  get #located(): readonly Peer[] {
    if (!this.#raft.isCopy()) return this.#peers;
    const { nodeId: ownId } = this.#settings;
    return this.#peers.filter(({ nodeId }) => nodeId === ownId || this.#reached.has(nodeId));
  }

  /** The advertised address of this replica. */
  get own(): ReplicaAddress {
    return { ...this.#ownAtStart, ...this.#changed };
  }

  get #ownAtStart(): ReplicaAddress {
    const { nodeId, advertisedPort } = this.#settings;
    // A port in `peers` may be one that a proxy or container maps to ours.
    const peer = this.#ownLine;
    const port = advertisedPort === 0 ? (listedGrpcPort(peer) ?? this.#grpcPort()) : advertisedPort;
    const host = this.#hasGivenHost ? undefined : peer?.grpcHost;
    return { nodeId, host: host ?? this.#advertisedHost, port };
  }

  /** The address at which other brokers reach this replica. */
  get internal(): ReplicaAddress {
    const peer = this.#ownLine;
    return {
      nodeId: this.#settings.nodeId,
      host: peer?.grpcHost ?? this.#internalHost,
      port: listedGrpcPort(peer) ?? this.#internalPort,
    };
  }

  /** Whether the advertised address differs from the internal one. */
  get hasTwoAddresses(): boolean {
    return !isAmong(this.own, [this.internal], []);
  }

  get #ownLine(): Peer | undefined {
    return this.#configuredLine ?? this.#keptLine;
  }

  get #hasGivenHost(): boolean {
    return this.#settings.advertisedHost !== '' || this.#settings.internalHost !== '';
  }

  /** A port that this replica listens on: the advertised one if it can be, for firewalls. */
  get #internalPort(): number {
    const { advertisedPort, remotingPort } = this.#settings;
    return advertisedPort !== 0 && advertisedPort === remotingPort
      ? advertisedPort
      : this.#grpcPort();
  }

  /**
   * The advertised address for the handshake with other replicas, followed by `@` and the internal
   * port if they cannot know it. '' = use the address in their log, which may be newer.
   */
  get advertised(): string {
    const { nodeId, advertisedPort } = this.#settings;
    const peer = lineOf(this.#configured, nodeId);
    const isListed = listedGrpcPort(peer ?? lineOf(this.#listed, nodeId)) !== undefined;
    const isKnown = isListed || this.#peers.length === 0;
    const isGiven =
      this.#hasGivenHost || advertisedPort !== 0 || Object.keys(this.#changed).length > 0;
    if (peer === undefined && isKnown && !isGiven) return '';
    const port =
      this.#changed.port ??
      (advertisedPort === 0 ? (listedGrpcPort(peer) ?? this.#grpcPort()) : advertisedPort);
    const address = formatHostPort(this.#advertisedHost, port);
    return isKnown || port === this.#internalPort ? address : `${address}@${this.#internalPort}`;
  }

  /**
   * For the handshake with other replicas: `ADVERTISED@INTERNAL_PORT@INTERNAL`. The first two parts
   * are those of {@link advertised}, and are empty if it is.
   */
  get introduction(): string {
    const [address = '', internalPort = tryParseHostPort(address)?.port ?? ''] =
      this.advertised.split('@');
    const { host, port } = this.internal;
    return `${address}@${internalPort}@${formatHostPort(host, port)}`;
  }

  /** The dedicated port for remoting clients; null = they share the gRPC port. */
  get remotingPort(): number | null {
    const { remotingPort, grpcPort, advertisedPort } = this.#settings;
    if (remotingPort !== 0) return remotingPort === grpcPort ? null : remotingPort;
    // A non-default port suggests several brokers per machine or a port mapping: do not claim
    // 10911.
    const isUsual =
      grpcPort === brokerDefaults.grpcPort &&
      advertisedPort === 0 &&
      this.#ownAtStart.port === grpcPort;
    return isUsual ? brokerDefaults.remotingPort : null;
  }

  /** The `host:port` in the remoting routes that name this address: `own` or `internal`. */
  remotingAddress({ host, port }: HostPort): string {
    const { routeAddress, brokerGroup } = this.#settings;
    const shared = routeAddressOf(routeAddress, 'remoting', brokerGroup);
    return formatHostPort(shared?.host ?? host, shared?.port ?? this.#remotingPortOf(port));
  }

  #remotingPortOf(port: number): number {
    return port === this.#changed.port ? port : (this.remotingPort ?? port);
  }

  /** The port that remoting clients with `vipChannelEnabled` derive; null = not opened. */
  get vipPort(): number | null {
    const { vipChannel, grpcPort } = this.#settings;
    const port = (this.remotingPort ?? 0) - brokerDefaults.vipPortBelow;
    return vipChannel && port > 0 && port !== grpcPort ? port : null;
  }

  /** The store host in messages: the remoting address, as an IP address because no name fits. */
  readonly storeHost = (): StoredHost => {
    if (this.#storeHost !== null) return this.#storeHost;
    const storeHost = this.#storeHostOf(
      this.floating ?? { host: this.#advertisedHost, port: this.own.port },
    );
    // A port of 0 is replaced once this replica listens.
    if (this.#grpcPort() !== 0) this.#storeHost = storeHost;
    return storeHost;
  };

  /** The store host for tools inside the cluster's network. */
  get internalStoreHost(): StoredHost {
    return this.#storeHostOf(this.internal);
  }

  #storeHostOf({ host, port }: HostPort): StoredHost {
    const address = storeAddress(numeric(host), this.#remotingPortOf(port));
    return parseStoredHost(address);
  }

  /** Records what a peer has sent as its {@link advertised} or its {@link introduction}. */
  learn(nodeId: number, advertised: string): void {
    const [address = '', internalPort, internalAddress = ''] = advertised.split('@');
    const internal = tryParseHostPort(internalAddress);
    if (internal !== null) this.#introduced.set(nodeId, { nodeId, ...internal });
    const place = tryParseHostPort(address);
    this.#advertised.delete(nodeId);
    this.#internalPorts.delete(nodeId);
    if (place === null) return;
    this.#advertised.set(nodeId, { nodeId, ...place });
    this.#internalPorts.set(nodeId, Number(internalPort ?? place.port));
  }

  /** The replicas that clients are sent to, at their advertised addresses: no learners. */
  forRoutes(): readonly ReplicaAddress[] {
    return this.#serving(this.forClients());
  }

  /** The same replicas at their internal addresses. */
  forInternalRoutes(): readonly ReplicaAddress[] {
    return this.#serving(this.forPeers());
  }

  #serving(all: readonly ReplicaAddress[]): readonly ReplicaAddress[] {
    return this.#peers.length <= this.#voters.length
      ? all
      : all.filter(({ nodeId }) => this.serves(nodeId));
  }

  /** All replicas of the group at their advertised addresses, ascending by id. */
  forClients(): readonly ReplicaAddress[] {
    const { own } = this;
    if (this.#peers.length === 0) return [own];
    return this.forPeers().map((peer) =>
      peer.nodeId === own.nodeId ? own : (this.#advertised.get(peer.nodeId) ?? peer),
    );
  }

  /** The replicas at their internal addresses, ascending by id: all, or those that a copy has reached. */
  forPeers(): readonly ReplicaAddress[] {
    if (this.#peers.length === 0) return [this.internal];
    return this.#located.map((peer) => {
      const { nodeId, grpcHost: host, grpcPort } = peer;
      if (nodeId === this.#settings.nodeId) return this.internal;
      const port = listedGrpcPort(peer) ?? this.#internalPorts.get(nodeId) ?? grpcPort;
      return { nodeId, host, port };
    });
  }

  /**
   * The internal address of one replica; null if it is unknown. A new replica gets the present
   * members only with the end of the log, so until then it relies on what its peers say.
   */
  ofPeer(nodeId: number): ReplicaAddress | null {
    const listed = this.forPeers().find((peer) => peer.nodeId === nodeId);
    const introduced = this.#introduced.get(nodeId);
    const isListedItself = lineOf(this.#peers, this.#settings.nodeId) !== undefined;
    return (isListedItself ? (listed ?? introduced) : (introduced ?? listed)) ?? null;
  }

  /** Whether a tool that has connected to this `host:port` is inside the cluster's network. */
  isInternal(calledAddress: string): boolean {
    const address = tryParseHostPort(calledAddress);
    return address !== null && this.networkOf([address]) === 'internal';
  }

  /** The network of a client that was configured with these addresses. */
  networkOf(endpoints: readonly HostPort[]): Network {
    if (endpoints.some(({ host }) => host !== '' && host === this.#settings.floatingAddress))
      return 'advertised';
    const networks = [
      ['advertised', this.forClients()],
      ['internal', this.forPeers()],
    ] as const;
    const ownPorts = [this.#grpcPort(), this.remotingPort, this.vipPort, this.#settings.adminPort];
    // The second round finds a client that uses another port of a replica.
    for (const otherPorts of [[], ownPorts])
      for (const [network, replicas] of networks)
        if (endpoints.some((one) => isAmong(one, replicas, otherPorts))) return network;
    // A name may be an alias of one replica, and its client must still learn of the others.
    const [[, advertised]] = networks;
    const ports = [...ownPorts, ...advertised.map(({ port }) => port)];
    const isAlias = ({ host, port }: HostPort): boolean =>
      advertised.length > 1 && isIP(numeric(host)) === 0 && ports.includes(port);
    return endpoints.length === 0 || endpoints.some(isAlias) ? 'advertised' : 'unknown';
  }

  /** `host:port` of a replica's raft port; '' in a group of one. */
  raft(nodeId: number): string {
    return raftOf(lineOf(this.#located, nodeId));
  }
}

/** Whether remoting routes name one address for several replicas, as behind a load balancer. */
export function isAddressShared(
  { routeAddress, brokerGroup }: Pick<BrokerSettings, 'routeAddress' | 'brokerGroup'>,
  addresses: Pick<GroupAddresses, 'forRoutes'>,
): boolean {
  const all = addresses.forRoutes().map(({ host, port }) => formatHostPort(host, port));
  return (
    routeAddressOf(routeAddress, 'remoting', brokerGroup) !== null || new Set(all).size < all.length
  );
}

/** Whether an address is that of a replica, or has the host of one and a port of `otherPorts`. */
export function isAmong(
  { host, port }: HostPort,
  replicas: readonly HostPort[],
  otherPorts: readonly (number | null)[],
): boolean {
  return replicas.some(
    (one) =>
      numeric(one.host) === numeric(host) && (one.port === port || otherPorts.includes(port)),
  );
}

function numeric(host: string): string {
  return host === 'localhost' ? '127.0.0.1' : host;
}

function raftOf(peer: Peer | undefined): string {
  return peer === undefined ? '' : formatHostPort(peer.raftHost, peer.raftPort);
}

function lineOf(peers: readonly Peer[], nodeId: number): Peer | undefined {
  return peers.find((peer) => peer.nodeId === nodeId);
}

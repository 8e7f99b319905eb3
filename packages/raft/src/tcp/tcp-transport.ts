/*
 * The TCP transport between the replicas of a group (`docs/internals/formats/raft-wire.md`).
 *
 *   peer-link.ts   outbound connections, with reconnect backoff and backpressure
 *   port.ts        TLS detection and policy of inbound connections
 *   acceptor.ts    inbound connections, peer authentication and message validation
 *   hello.ts       the handshake, with protocol version negotiation
 *   roster.ts      which peers to connect to, and their addresses
 *   witness-limits.ts  what a witness may send
 *   connection.ts  framing, keepalive and dead peer detection
 *   codec.ts       the encoding of Raft messages
 *   reports.ts     what the members tell each other about their state
 *
 * Invariants: delivery is at most once, and in order within a connection. No message reaches the
 * driver before the handshake and the checksums are validated, and `send` never blocks.
 *
 * The broker creates the transport; RaftDriver uses it through the `Transport` interface.
 */

import { type AddressInfo, type Server } from 'node:net';
import {
  assert,
  counter,
  errorText,
  MqError,
  PortLimits,
  systemClock,
  type Logger,
  type PortTls,
  type ProbedMetric,
  listen,
  type SchedulingClock,
} from '@raftmq/base';
import { ENTRY_SIZE_BYTES_MAX } from '../core/entry.js';
import { type NodeId, type PeerMessage } from '../core/types.js';
import { type PeerRegistry } from '../log/peer-registry.js';
import { type PeerEpoch } from '../log/peer-record.js';
import { type GroupView, type Transport, type TransportReceiver } from '../ports.js';
import { Acceptor } from './acceptor.js';
import { dial, type Connect } from './connection.js';
import {
  type CheckedHello,
  type Hello,
  type HelloGuard,
  type HelloResponse,
  type Identity,
  type VersionRange,
} from './hello.js';
import { PeerLink } from './peer-link.js';
import { RaftPort } from './port.js';
import { newPeerProbe, type PeerProbe } from './probe.js';
import { ReportCalls, REPORTS_VERSION, type Reporter } from './reports.js';
import { Roster, type RosterOptions } from './roster.js';

export interface TcpTransportOptions extends RosterOptions {
  readonly cluster: string;
  readonly group: string;
  /** The epochs of this replica and its peers. The transport does not close the registry. */
  readonly peerRegistry: PeerRegistry;
  /**
   * Whether the log has entries beyond a backup that the peer with this incarnation also restored.
   */
  readonly hasLog: (incarnation: string) => boolean;
  readonly host: string;
  /** 0 = any free port; see `port`. */
  readonly port: number;
  /** Called with the member address of each peer that has been reached, when they may have changed. */
  readonly onReached?: (addresses: ReadonlyMap<NodeId, string>) => void;
  /** Called with `Hello.calledAddress` of each accepted peer. */
  readonly onCalled?: (address: string) => void;
  /** `host:port` at which clients reach this replica; advertised to peers. */
  readonly clientAddress?: () => string;
  /** Called with a peer's advertised client address each time the peer connects. */
  readonly clientAddressOf?: (peer: NodeId, address: string, isWitness: boolean) => void;
  /**
   * The versions that this replica can work with now: from that of its data to the newest that it
   * reads. A peer without a common version gets no connection. Default: only version 1.
   */
  readonly versions?: () => VersionRange;
  /** If omitted, peers are not authenticated. */
  readonly guard?: HelloGuard;
  /** If omitted, the port accepts plaintext only. */
  readonly tls?: PortTls;
  /** Returns how to open a TLS connection to a replica or the witness; undefined = plaintext. */
  readonly connect?: (isWitness: boolean) => Connect | undefined;
  /** If true, the port stays closed until `listen` is called. For a single-member group. */
  readonly listensLater?: boolean;
  /** Called once, after this replica has persisted its removal or replacement and disconnected. */
  readonly onDismissed?: (reason: string) => void;
  /**
   * Called instead of `onDismissed` if a recovery has removed this replica (R42). Nothing is
   * persisted, because its data may be needed.
   */
  readonly onExcluded?: () => void;
  /** If omitted, peers get no response to `askReport`. */
  readonly reporter?: Reporter;
  /** Whether a report is that of a witness. Any other one from the witness is dropped. */
  readonly isWitnessReport?: (report: string) => boolean;
  readonly logger: Logger;
  readonly clock?: SchedulingClock;
  readonly limits?: Partial<TcpTransportLimits>;
}

export interface TcpTransportLimits {
  /** Bounds of the exponential backoff between connection attempts. */
  readonly reconnectMinMs: number;
  readonly reconnectMaxMs: number;
  readonly helloTimeoutMs: number;
  /** A peer that sends nothing, not even keepalives, is dropped within twice this time. */
  readonly keepaliveMs: number;
  /** Maximum bytes buffered for one peer; further messages are dropped and counted. */
  readonly pendingBytesMax: number;
  /** Maximum entry bytes in one message; more closes the connection. Must fit the largest entry. */
  readonly bodySizeBytesMax: number;
  /** A message with a term this far above that of this replica closes its connection. */
  readonly termJumpMax: number;
}

const tcpTransportLimits: TcpTransportLimits = {
  reconnectMinMs: 50,
  reconnectMaxMs: 500,
  helloTimeoutMs: 2_000,
  keepaliveMs: 2_000,
  pendingBytesMax: 64 * 1024 * 1024,
  bodySizeBytesMax: ENTRY_SIZE_BYTES_MAX + 8 * 1024 * 1024,
  // A replica can miss several epochs.
  termJumpMax: 2 ** 25,
};

/** Connections without an accepted hello. Those of peers do not count, and are never evicted. */
const UNIDENTIFIED_CONNECTIONS_MAX = 64;
const WITNESS_DISOWNS =
  'the witness has met another process with the node ID of this replica: stop that process, and restart this replica. If there is none, replace the witness';

/**
 * Carries Raft messages over one TCP connection from each replica to each other replica, on a
 * dedicated port. A peer counts as connected once it accepts this replica's hello. A broken
 * connection is reported immediately and reestablished.
 */
export class TcpTransport implements Transport {
  readonly #options: TcpTransportOptions;
  readonly #limits: TcpTransportLimits;
  readonly #clock: SchedulingClock;
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #probes = new Map<NodeId, PeerProbe>();
  /** A joining witness whose data is from another history of this group. It gets no messages. */
  #foreignId: NodeId | null = null;
  #hasMetWitness = false;
  readonly #reports: ReportCalls;
  readonly #acceptor: Acceptor;
  readonly #port: RaftPort;
  readonly #portLimits: PortLimits;
  readonly #server: Server;
  #receiver: TransportReceiver | null = null;
  readonly #roster: Roster;
  #listening: Promise<void> | null = null;
  #started = false;
  #stopped = false;

  constructor(options: TcpTransportOptions) {
    const { logger, peerRegistry } = options;
    this.#roster = new Roster(options);
    this.#options = options;
    this.#limits = { ...tcpTransportLimits, ...options.limits };
    this.#clock = options.clock ?? systemClock;
    const { helloTimeoutMs, termJumpMax, bodySizeBytesMax, keepaliveMs } = this.#limits;
    const clock = this.#clock;
    this.#reports = new ReportCalls({
      reporter: options.reporter,
      send: (peer, frame) => this.#links.get(peer)?.sendFrame(frame, REPORTS_VERSION) ?? false,
      timeoutMs: helloTimeoutMs,
      clock,
      logger,
    });
    this.#acceptor = new Acceptor({
      reports: this.#reports,
      self: () => this.#self,
      roster: this.#roster,
      guard: options.guard,
      probeOf: (peer) => this.#probeOf(peer),
      clock,
      logger,
      helloTimeoutMs,
      bodySizeBytesMax,
      termJumpMax,
      term: () => this.#receiver?.term() ?? 0,
      accepted: (hello) => this.#accepted(hello),
      amended: (hello) => {
        void peerRegistry.registerPeer(hello.from, peerEpochOf(hello));
        this.#recordClaim(hello);
      },
      received: (message) => this.#received(message),
    });
    this.#portLimits = new PortLimits({
      connectionsMax: UNIDENTIFIED_CONNECTIONS_MAX,
      // The TLS handshake and the hello have a timeout each, which tells the peer the reason.
      timeoutMs: 3 * helloTimeoutMs,
    });
    this.#port = new RaftPort({
      limits: this.#portLimits,
      tls: options.tls,
      timeoutMs: helloTimeoutMs,
      clock,
      keepaliveMs,
      accept: (connection, origin) => this.#acceptor.accept(connection, origin),
    });
    this.#server = this.#portLimits.createServer((socket) => this.#port.take(socket));
    peerRegistry.onAdmitted.add(() => {
      // A peer that knew an earlier directory of this replica accepts the admitted one, so a hello
      // that has not led to a working link is outdated.
      for (const [peer, link] of this.#links) {
        if (this.isConnected(peer)) link.announce();
        else link.reconnect();
      }
    });
  }

  /** The listening port, or the configured one while the port is closed. */
  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? this.#options.port;
  }

  /** A random ID of this process, by which peers detect restarts. */
  get session(): string {
    return this.#options.peerRegistry.peerEpoch.session;
  }

  get #self(): Identity {
    const { cluster, group, nodeId, peerRegistry } = this.#options;
    const clientAddress = this.#options.clientAddress?.() ?? '';
    const versions = this.#options.versions?.();
    const copyNote = this.#options.copyNote?.();
    return { cluster, group, nodeId, clientAddress, versions, copyNote, ...peerRegistry.peerEpoch };
  }

  /** Counters per peer. */
  get probes(): ReadonlyMap<NodeId, PeerProbe> {
    return this.#probes;
  }

  /** Connections rejected before they were identified as a peer. */
  get refusedUnknownPeers(): number {
    return this.#acceptor.refusedUnknownPeers;
  }

  /** The metric of the limits of the Raft port. */
  portMetric(): ProbedMetric {
    return counter(
      'raftmq_raft_connections_closed_total',
      'Connections to the Raft port that were closed at a limit for unauthenticated connections.',
      () => this.#portLimits.closed(),
      ['reason'],
    );
  }

  /** @throws MqError CONFIG_INVALID if the Raft port cannot be opened */
  async start(receiver: TransportReceiver): Promise<void> {
    assert(this.#receiver === null, 'a transport is started once');
    this.#receiver = receiver;
    if (this.#options.listensLater !== true) await this.listen();
    this.#started = true;
    this.#relink();
  }

  /**
   * Opens the Raft port, unless it is already open.
   * @throws MqError CONFIG_INVALID if the port cannot be opened
   */
  listen(): Promise<void> {
    if (this.#stopped)
      return Promise.reject(new MqError('HA_NOT_AVAILABLE', 'this replica is stopping'));
    this.#listening ??= this.#listen().catch((error: unknown) => {
      this.#listening = null;
      throw error;
    });
    return this.#listening;
  }

  follow(group: GroupView): void {
    this.#roster.follow(group);
    this.#options.peerRegistry.drop((id) => group.isRemoved(id));
    this.#relink();
  }

  send(message: PeerMessage): void {
    if (message.to !== this.#foreignId) this.#links.get(message.to)?.send(message);
  }

  isConnected(peer: NodeId): boolean {
    return peer !== this.#foreignId && (this.#links.get(peer)?.isConnected ?? false);
  }

  /** The peers that have accepted this replica's connection, whether or not its log lists them. */
  get connectedIds(): readonly NodeId[] {
    return [...this.#links].flatMap(([peer, link]) => (link.isConnected ? peer : []));
  }

  /**
   * Asks a peer's {@link Reporter}.
   * @returns null if the peer does not respond in time, or its build has no reports. Never rejects.
   */
  async askReport(peer: NodeId, stopsVoting: boolean): Promise<string | null> {
    const report = await this.#reports.ask(peer, stopsVoting);
    if (report === null || !this.#roster.isWitness(peer)) return report;
    return this.#options.isWitnessReport?.(report) === false ? null : report;
  }

  /**
   * The version of the connection to a peer, which is the newest that both ends support. It may be
   * above the format version of the broker group.
   * @returns null unless {@link isConnected}
   */
  versionOf(peer: NodeId): number | null {
    return this.isConnected(peer) ? this.#links.get(peer)!.version : null;
  }

  /** `host:port` at which the peer was reached, or is looked for first; null if there is none. */
  addressOf(peer: NodeId): string | null {
    return this.#roster.candidatesOf(peer)[0] ?? null;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#reports.close();
    for (const link of this.#links.values()) link.stop();
    this.#port.close();
    this.#acceptor.close();
    if (!this.#server.listening) return;
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  async #listen(): Promise<void> {
    const { host, port } = this.#options;
    await listen(this.#server, { host, port }).catch((error: unknown) => {
      const reason = `the raft port ${host}:${port} cannot be opened: ${errorText(error)}`;
      throw new MqError('CONFIG_INVALID', reason, { cause: error });
    });
    // Later errors are failed accepts, such as from a lack of file descriptors; the peer redials.
    this.#server.on('error', (error) =>
      this.#options.logger.warn({ reason: errorText(error) }, 'failed to accept a raft connection'),
    );
  }

  #recordClaim(hello: Hello): void {
    this.#roster.recordCaller(hello);
    this.#relink();
  }

  /** Opens and closes links to match the roster. */
  #relink(): void {
    if (!this.#started || this.#stopped) return;
    const { wanted } = this.#roster;
    for (const [peer, link] of this.#links) {
      if (wanted.has(peer) && this.#keeps(peer, link)) continue;
      link.stop();
      this.#links.delete(peer);
      if (!wanted.has(peer)) this.#acceptor.disconnect(peer);
    }
    for (const peer of wanted) {
      const link = this.#links.get(peer);
      if (link === undefined) this.#link(peer).start();
      else link.announce();
    }
    this.#reportReached();
  }

  /** Whether a link is at a candidate. A new search allows only the first one. */
  #keeps(peer: NodeId, link: PeerLink): boolean {
    const startsSearch = this.#roster.startsSearch(peer);
    if (startsSearch) link.rewind();
    const candidates = this.#roster.candidatesOf(peer);
    if (link.address === null) return candidates.length === 0;
    return startsSearch ? link.address === candidates[0] : candidates.includes(link.address);
  }

  #reportReached(): void {
    for (const [peer, { session, address }] of this.#links)
      if (session !== null) this.#roster.recordReached(peer, { session, address: address! });
    this.#options.onReached?.(this.#roster.addresses);
  }

  #dismissed({ refused: reason, isExcluded }: HelloResponse): void {
    if (this.#stopped) return;
    const { peerRegistry, onDismissed, onExcluded } = this.#options;
    void this.stop();
    if (isExcluded === true && onExcluded !== undefined) return onExcluded();
    // The registry reports its own failures.
    peerRegistry.dismiss().then(
      () => onDismissed?.(reason),
      () => undefined,
    );
  }

  #link(peer: NodeId): PeerLink {
    const { reconnectMinMs, reconnectMaxMs, helloTimeoutMs, pendingBytesMax, keepaliveMs } =
      this.#limits;
    this.#roster.startsSearch(peer);
    const link = new PeerLink({
      self: () => this.#self,
      peer,
      believed: (response) => this.#believed(peer, response),
      guard: this.#options.guard,
      claim: () => this.#roster.claim,
      candidates: () => this.#roster.candidatesOf(peer),
      dismissed: (response) => this.#dismissed(response),
      dial: (address) =>
        dial(
          address,
          { clock: this.#clock, keepaliveMs },
          this.#options.connect?.(this.#roster.isWitness(peer)),
        ),
      clock: this.#clock,
      logger: this.#options.logger,
      probe: this.#probeOf(peer),
      reconnectMinMs,
      reconnectMaxMs,
      helloTimeoutMs,
      pendingBytesMax,
      connected: (response) => this.#connected(peer, response),
      lost: () => {
        if (!this.#stopped) this.#receiver?.peerLost(peer);
      },
    });
    this.#links.set(peer, link);
    return link;
  }

  /**
   * A witness cannot remove a replica, and can find its data directory outdated only at their first
   * contact in this run. Later, that response counts as a refusal, so the witness gives no vote.
   */
  #believed(peer: NodeId, response: HelloResponse): HelloResponse {
    if (!this.#roster.isWitness(peer)) return response;
    const { known, refused } = response;
    const isVoter = this.#options.peerRegistry.participates && !this.#roster.isJoiningWitness(peer);
    const isLate = refused === '' && !known && isVoter && this.#hasMetWitness;
    this.#hasMetWitness ||= refused === '';
    return { ...response, permanent: false, refused: isLate ? WITNESS_DISOWNS : refused };
  }

  /** Apply the response to the replica state first: it may force this replica to step down. */
  #connected(peer: NodeId, { known, hasLog }: HelloResponse): void {
    if (this.#stopped) return;
    if (peer === this.#foreignId) this.#foreignId = null;
    // After a restore, it would make both replicas recover, and none could admit the other.
    if (!known && this.#roster.isJoiningWitness(peer)) {
      this.#foreignId = peer;
      const advice =
        'witness has the data of an earlier broker group; start it with an empty data directory';
      return this.#options.logger.error({ peer }, advice);
    }
    this.#options.peerRegistry.responded(peer, known, hasLog, (participates) => {
      if (!this.#stopped) this.#receiver?.replicaState(participates);
    });
    this.#reportReached();
    this.#receiver?.peerConnected(peer);
  }

  async #accepted(hello: CheckedHello): Promise<Pick<HelloResponse, 'known' | 'hasLog'>> {
    const { peerRegistry, logger, hasLog, clientAddressOf } = this.#options;
    clientAddressOf?.(hello.from, hello.clientAddress, hello.isWitness);
    this.#options.onCalled?.(hello.calledAddress);
    this.#recordClaim(hello);
    const link = this.#links.get(hello.from);
    if (link?.session !== null && link?.session !== hello.session) link?.reconnect();
    const registered = peerRegistry.registerPeer(hello.from, peerEpochOf(hello));
    if (registered === null) {
      const { from, incarnation, starts } = hello;
      logger.warn(
        { peer: from, incarnation, starts },
        'peer reconnected with an empty or outdated data directory',
      );
    }
    await registered;
    return { known: registered !== null, hasLog: hasLog(hello.incarnation) };
  }

  #received(message: PeerMessage): void {
    if (this.#stopped) return;
    this.#receiver?.received(message);
  }

  #probeOf(peer: NodeId): PeerProbe {
    let probe = this.#probes.get(peer);
    if (probe === undefined) {
      probe = newPeerProbe();
      this.#probes.set(peer, probe);
    }
    return probe;
  }
}

function peerEpochOf({ incarnation, admittedAt, starts, session }: PeerEpoch): PeerEpoch {
  return { incarnation, admittedAt, starts, session };
}

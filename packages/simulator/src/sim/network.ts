import { type Prng } from '@raftmq/base';
import {
  messageSizeBytes,
  REPORTS_VERSION,
  type NodeId,
  type PeerMessage,
  type TcpTransport,
  type Transport,
  type TransportReceiver,
} from '@raftmq/raft';
import { type SimProcess } from './event-heap.js';
import { type World } from './world.js';

/** How the network behaves; drawn once per seed. */
export interface NetworkTimes {
  readonly latencyMinMs: number;
  /** The mean additional latency, exponentially distributed. */
  readonly latencyMeanMs: number;
  /** Fraction of messages that vanish on an open link. */
  readonly loss: number;
  /** The probability that a message arrives twice. With duplicates, links act like datagrams. */
  readonly duplicates: number;
  readonly reorders: boolean;
  readonly reconnectMs: number;
  /** The bandwidth of a link; Infinity = unlimited. */
  readonly bytesPerMs: number;
}

/** What a one-way link does with messages: deliver, drop, or hold them until it is open again. */
export type LinkMode = 'open' | 'drop' | 'hold';

/** A transport that also carries the reports of members. */
export type SimTransport = Transport &
  Pick<TcpTransport, 'connectedIds' | 'askReport' | 'versionOf'>;

/** See `TcpTransportOptions.reporter`. */
type Reporter = (stopsVoting: boolean) => Promise<string>;

const HELD_MAX = 200;
/** As in the TCP transport. */
const REPORT_TIMEOUT_MS = 2_000;

interface Link {
  mode: LinkMode;
  /** Connected, as far as the sender knows. */
  up: boolean;
  /** Grows with each connection: what was sent in an earlier one never arrives. */
  session: number;
  lastArrivalMs: number;
  /** A temporary bandwidth limit for this link. */
  bytesPerMs: number;
  /** When all that was sent has left. */
  freeAtMs: number;
  readonly held: PeerMessage[];
}

interface Endpoint {
  readonly simProcess: SimProcess;
  readonly receiver: TransportReceiver;
  readonly reporter: Reporter | undefined;
}

/**
 * The simulated network between nodes: one stream per direction and connection, in order unless the
 * scenario allows reordering. Running nodes reconnect when both links are open.
 */
export class SimNetwork {
  /** Called for every message that leaves a node, before anything else happens to it. */
  onSend: (message: PeerMessage) => void = () => undefined;
  readonly #world: World;
  readonly #random: Prng;
  #times: NetworkTimes;
  readonly #nodes: readonly NodeId[];
  readonly #links: Link[];
  readonly #endpoints = new Map<NodeId, Endpoint>();
  readonly #cutOff = new Set<NodeId>();

  /** @param nodes consecutive ids */
  constructor(world: World, random: Prng, times: NetworkTimes, nodes: readonly NodeId[]) {
    this.#world = world;
    this.#random = random;
    this.#times = times;
    this.#nodes = nodes;
    this.#links = nodes.flatMap(() =>
      nodes.map((): Link => ({
        mode: 'open',
        up: false,
        session: 0,
        lastArrivalMs: 0,
        bytesPerMs: Infinity,
        freeAtMs: 0,
        held: [],
      })),
    );
  }

  /** The transport of one process. */
  transport(simProcess: SimProcess, reporter?: Reporter): SimTransport {
    const id = simProcess.node;
    const connectedIds = (): NodeId[] => this.#nodes.filter((peer) => this.#link(id, peer).up);
    return {
      get connectedIds() {
        return connectedIds();
      },
      versionOf: (peer) => (this.#link(id, peer).up ? REPORTS_VERSION : null),
      askReport: (peer, stopsVoting) => this.#askReport(simProcess, peer, stopsVoting),
      start: async (receiver) => {
        this.#endpoints.set(id, { simProcess, receiver, reporter });
        for (const peer of this.#nodes) if (peer !== id) this.#connectSoon(id, peer);
      },
      send: (message) => this.#send(message),
      isConnected: (peer) => this.#link(id, peer).up,
      stop: async () => this.nodeDown(id, true),
    };
  }

  /**
   * Called when a process exits.
   * @param noticed whether its sockets were closed, so that peers notice immediately; a power loss
   *   is silent
   */
  nodeDown(id: NodeId, noticed: boolean): void {
    if (!this.#endpoints.delete(id)) return;
    for (const peer of this.#nodes) {
      if (peer === id) continue;
      this.#close(peer, id);
      this.#link(id, peer).up = false;
      // Messages in flight may arrive until the peer sees the close, or be lost with the machine.
      if (noticed) this.#loseSoon(peer, id);
      else if (this.#random.withProbability(0.5)) this.#link(id, peer).session++;
    }
  }

  /** Whether a message would get through now. */
  carries(from: NodeId, to: NodeId): boolean {
    return this.#link(from, to).mode === 'open';
  }

  setMode(from: NodeId, to: NodeId, mode: LinkMode): void {
    const link = this.#link(from, to);
    link.mode = mode;
    if (mode !== 'open') return;
    const held = link.held.splice(0);
    for (const message of held) this.#carry(link, message);
  }

  /** Limits the bandwidth from `from` to `to`; Infinity removes the limit. */
  setBytesPerMs(from: NodeId, to: NodeId, bytesPerMs: number): void {
    const link = this.#link(from, to);
    link.bytesPerMs = bytesPerMs;
    // Queued messages already have their arrival times, so drop them.
    if (link.freeAtMs > this.#world.nowMs) this.reset(from, to);
  }

  /** Resets the connection between two nodes. Both notice, and reconnect when they can. */
  reset(a: NodeId, b: NodeId): void {
    if (!this.#endpoints.has(a) || !this.#endpoints.has(b)) return;
    if (!this.#link(a, b).up && !this.#link(b, a).up) return;
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      this.#close(from, to);
      this.#loseSoon(from, to);
    }
    this.#connectSoon(a, b);
  }

  /** A node that is cut off connects only to others that are, even after {@link heal}. */
  setCutOff(id: NodeId, isCutOff: boolean): void {
    if (isCutOff === this.#cutOff.has(id)) return;
    if (isCutOff) this.#cutOff.add(id);
    else this.#cutOff.delete(id);
    for (const peer of this.#endpoints.keys()) {
      if (this.#cutOff.has(peer) !== isCutOff) this.reset(id, peer);
      else if (peer !== id) this.#connectSoon(id, peer);
    }
  }

  /** Opens every link, and from now on nothing is lost, doubled, reordered or slow. */
  heal(): void {
    const reliable = { loss: 0, duplicates: 0, reorders: false, bytesPerMs: Infinity };
    this.#times = { ...this.#times, ...reliable };
    for (const from of this.#nodes)
      for (const to of this.#nodes) {
        if (from === to) continue;
        this.setMode(from, to, 'open');
        this.setBytesPerMs(from, to, Infinity);
      }
  }

  #link(from: NodeId, to: NodeId): Link {
    const firstId = this.#nodes[0]!;
    return this.#links[(from - firstId) * this.#nodes.length + to - firstId]!;
  }

  #close(from: NodeId, to: NodeId): void {
    const link = this.#link(from, to);
    link.up = false;
    link.session++;
    link.held.length = 0;
    link.freeAtMs = 0;
  }

  #loseSoon(at: NodeId, peer: NodeId): void {
    const endpoint = this.#endpoints.get(at);
    if (endpoint === undefined) return;
    const delayMs = this.#random.next() * this.#times.reconnectMs;
    this.#world.schedule(delayMs, endpoint.simProcess, `lost n${peer}`, () => {
      // Already reconnected: the loss was reported with the new connection.
      if (this.#link(at, peer).up) return;
      this.#link(peer, at).session++;
      endpoint.receiver.peerLost(peer);
    });
  }

  #connectSoon(a: NodeId, b: NodeId): void {
    const endpoint = this.#endpoints.get(a);
    if (endpoint === undefined) return;
    const delayMs = this.#times.reconnectMs * (0.5 + this.#random.next());
    this.#world.schedule(delayMs, endpoint.simProcess, `connect n${b}`, () => this.#connect(a, b));
  }

  #connect(a: NodeId, b: NodeId): void {
    const here = this.#endpoints.get(a);
    const there = this.#endpoints.get(b);
    // A peer that is down connects by itself when it starts.
    if (here === undefined || there === undefined) return;
    const out = this.#link(a, b);
    const back = this.#link(b, a);
    if ((out.up && back.up) || this.#cutOff.has(a) !== this.#cutOff.has(b)) return;
    if (out.mode !== 'open' || back.mode !== 'open') return this.#connectSoon(a, b);
    for (const [link, endpoint, peer] of [
      [out, here, b],
      [back, there, a],
    ] as const) {
      if (link.up) this.#inform(endpoint, (receiver) => receiver.peerLost(peer));
      link.up = true;
      link.session++;
      link.held.length = 0;
      link.lastArrivalMs = this.#world.nowMs;
      link.freeAtMs = 0;
      this.#inform(endpoint, (receiver) => receiver.peerConnected(peer));
    }
  }

  #inform(endpoint: Endpoint, notify: (receiver: TransportReceiver) => void): void {
    this.#world.schedule(0, endpoint.simProcess, 'connection', () => notify(endpoint.receiver));
  }

  #send(message: PeerMessage): void {
    this.onSend(message);
    const link = this.#link(message.from, message.to);
    if (!link.up || link.mode === 'drop' || this.#random.withProbability(this.#times.loss)) return;
    if (link.mode === 'hold') {
      if (link.held.length < HELD_MAX) link.held.push(message);
      return;
    }
    this.#carry(link, message);
    if (this.#times.duplicates > 0 && this.#random.withProbability(this.#times.duplicates))
      this.#carry(link, message);
  }

  #askReport(caller: SimProcess, peer: NodeId, stopsVoting: boolean): Promise<string | null> {
    const id = caller.node;
    if (!this.#link(id, peer).up) return Promise.resolve(null);
    return new Promise((resolve) => {
      const respond = (report: string): void =>
        this.#carryReport(peer, id, report.length, () => resolve(report));
      this.#world.schedule(REPORT_TIMEOUT_MS, caller, 'timer', () => resolve(null));
      // A store reports its own failures.
      this.#carryReport(id, peer, 0, ({ reporter }) => {
        reporter?.(stopsVoting).then(respond, () => undefined);
      });
    });
  }

  /** Carries a report, or the request for one. Only an open link delivers it. */
  #carryReport(
    from: NodeId,
    to: NodeId,
    sizeBytes: number,
    deliver: (endpoint: Endpoint) => void,
  ): void {
    const link = this.#link(from, to);
    const endpoint = this.#endpoints.get(to);
    if (endpoint === undefined || !link.up || link.mode !== 'open') return;
    const { session } = link;
    const sendMs =
      link.bytesPerMs === Infinity ? 0 : this.#occupy(link, sizeBytes / link.bytesPerMs);
    this.#world.schedule(sendMs + this.#latencyMs(), endpoint.simProcess, 'report', () => {
      if (link.session === session) deliver(endpoint);
    });
  }

  /** @returns the time until a message that takes so long has left, after those before it */
  #occupy(link: Link, lengthMs: number): number {
    link.freeAtMs = Math.max(this.#world.nowMs, link.freeAtMs) + lengthMs;
    return link.freeAtMs - this.#world.nowMs;
  }

  #latencyMs(): number {
    const { latencyMinMs, latencyMeanMs } = this.#times;
    return latencyMinMs - latencyMeanMs * Math.log(1 - this.#random.next());
  }

  #carry(link: Link, message: PeerMessage): void {
    const { reorders } = this.#times;
    const latencyMs = this.#latencyMs();
    const bytesPerMs = Math.min(link.bytesPerMs, this.#times.bytesPerMs);
    if (bytesPerMs !== Infinity) this.#occupy(link, messageSizeBytes(message) / bytesPerMs);
    let arrivesMs = Math.max(this.#world.nowMs, link.freeAtMs) + latencyMs;
    if (!reorders) {
      arrivesMs = Math.max(arrivesMs, link.lastArrivalMs);
      link.lastArrivalMs = arrivesMs;
    }
    const endpoint = this.#endpoints.get(message.to);
    if (endpoint === undefined) return;
    const { session } = link;
    const deliver = (): void => {
      if (link.session === session && link.mode !== 'drop') endpoint.receiver.received(message);
    };
    this.#world.schedule(
      arrivesMs - this.#world.nowMs,
      endpoint.simProcess,
      message.kind,
      deliver,
      markOf(message),
    );
  }
}

/** A 32-bit fingerprint of a message, for the rolling hash. */
function markOf(message: PeerMessage): number {
  let mark = message.from * 31 + message.to + message.term * 1009;
  if (message.kind === 'append-request')
    mark += message.prevIndex * 7919 + message.commitIndex * 104_729 + message.entries.length;
  if (message.kind === 'append-response')
    mark += message.matchIndex * 7919 + (message.success ? 1 : 0);
  return mark | 0;
}

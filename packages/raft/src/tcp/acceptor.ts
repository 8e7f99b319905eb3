import {
  isMqError,
  LogRateLimiter,
  MqError,
  type Logger,
  type SchedulingClock,
} from '@raftmq/base';
import { type NodeId, type PeerMessage } from '../core/types.js';
import { decodeMessage } from './codec.js';
import { closeReason, type Connection } from './connection.js';
import { FRAME_PREFIX_SIZE_BYTES, frameKind } from './frame.js';
import {
  commonVersion,
  decodeHello,
  decodeReplicaState,
  encodeResponse,
  helloSignedText,
  NO_CLAIM,
  refusalOf,
  type CheckedHello,
  type Hello,
  type HelloResponse,
  type HelloGuard,
  type Identity,
} from './hello.js';
import { type Origin } from './port.js';
import { type PeerProbe } from './probe.js';
import { type ReportCalls } from './reports.js';
import { type Roster } from './roster.js';
import { admitsFromWitness, checkWitnessFrame } from './witness-limits.js';

export interface AcceptorOptions {
  readonly self: () => Identity;
  readonly roster: Pick<Roster, 'claim' | 'isMember' | 'refusalOf'>;
  readonly guard?: HelloGuard | undefined;
  readonly probeOf: (peer: NodeId) => PeerProbe;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  /** A connecting peer must send its hello within this time. */
  readonly helloTimeoutMs: number;
  /** A frame with a larger body closes its connection. */
  readonly bodySizeBytesMax: number;
  /** A term more than this above the local term is rejected: a forged term could stop elections. */
  readonly termJumpMax: number;
  /** See `TransportReceiver.term`. */
  readonly term: () => number;
  /**
   * Called when a peer's hello is accepted.
   * @returns the response fields, once the peer's epoch is persisted; a rejection closes the
   *   connection without a response
   */
  readonly accepted: (hello: CheckedHello) => Promise<Pick<HelloResponse, 'known' | 'hasLog'>>;
  /** Called with the updated hello when a peer is admitted or reports a new address. */
  readonly amended: (hello: Hello) => void;
  readonly received: (message: PeerMessage) => void;
  readonly reports: Pick<ReportCalls, 'received'>;
}

const LOG_INTERVAL_MS = 10_000;

/**
 * Accepts inbound peer connections. Validates the hello first, then every message, and closes the
 * connection on the first violation. Each peer has one connection; while it is open, a second
 * process with the same node ID is rejected.
 */
export class Acceptor {
  readonly #options: AcceptorOptions;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #open = new Set<Connection>();
  readonly #live = new Map<NodeId, { readonly session: string; readonly connection: Connection }>();
  /** Connections rejected before they were identified as a peer. */
  refusedUnknownPeers = 0;

  constructor(options: AcceptorOptions) {
    this.#options = options;
  }

  /** Takes ownership of a new connection. */
  accept(connection: Connection, origin: Origin): void {
    let hello: CheckedHello | null = null;
    this.#open.add(connection);
    const cancelTimer = this.#options.clock.setTimer(this.#options.helloTimeoutMs, () => {
      if (hello === null) connection.fail(new MqError('BAD_REQUEST', 'handshake timed out'));
    });
    connection.listen({
      frame: (kind, control, body) => {
        if (hello === null) {
          hello = this.#handleHello(connection, origin, decodeHello(kind, control));
          cancelTimer();
        } else {
          this.#message(connection, hello, kind, control, body);
        }
      },
      closed: (failure) => {
        cancelTimer();
        this.#open.delete(connection);
        this.#closed(connection, origin.address, hello, failure);
      },
    });
  }

  /** Closes all accepted connections, identified or not. */
  close(): void {
    for (const connection of [...this.#open]) connection.close();
  }

  /** Closes a former member's connection. It learns the reason when it reconnects. */
  disconnect(peer: NodeId): void {
    this.#live.get(peer)?.connection.close();
    this.#live.delete(peer);
  }

  #handleHello(connection: Connection, origin: Origin, received: Hello): CheckedHello {
    const { roster, guard, probeOf } = this.#options;
    const self = this.#options.self();
    const signedText = helloSignedText(received, received.from, received.to);
    const proof =
      origin.refusal === null
        ? (guard?.check(received, signedText, origin.address) ?? 'replica')
        : new Error(origin.refusal);
    const hello = checked(received, proof === 'witness' || origin.hasWitnessCertificate);
    let refused = typeof proof === 'string' ? refusalOf(hello, self) : proof.message;
    const rosterRefusal = refused === null ? roster.refusalOf(hello) : null;
    refused ??= rosterRefusal?.reason ?? null;
    const live = this.#live.get(hello.from);
    if (refused === null && live !== undefined && live.session !== hello.session) {
      refused =
        `another process with node id ${hello.from} is connected: stop one of them, or wait ` +
        'until its connection times out';
    }
    const { incarnation, session } = self;
    const version = refused === null ? commonVersion(hello, self) : 0;
    const respond = (known: boolean, hasLog: boolean): void => {
      const fields = { refused: refused ?? '', incarnation, session, version, known, hasLog };
      connection.send(
        encodeResponse({
          ...fields,
          permanent: rosterRefusal?.permanent ?? false,
          isExcluded: rosterRefusal?.isExcluded ?? false,
        }),
        [],
      );
    };
    if (refused !== null) {
      respond(false, false);
      if (hello.from !== self.nodeId && roster.isMember(hello.from)) probeOf(hello.from).refused++;
      throw new MqError(
        rosterRefusal?.permanent === true ? 'FORBIDDEN' : 'PRECONDITION_FAILED',
        refused,
      );
    }
    origin.identified();
    this.#options.accepted(hello).then(
      ({ known, hasLog }) => respond(known, hasLog),
      () => connection.close(),
    );
    // The same process reconnected before its broken connection was detected.
    live?.connection.fail(new MqError('PRECONDITION_FAILED', 'replaced by a newer connection'));
    if (!hello.isWitness) connection.bodySizeBytesMax = this.#options.bodySizeBytesMax;
    this.#live.set(hello.from, { session: hello.session, connection });
    return hello;
  }

  #message(
    connection: Connection,
    hello: CheckedHello,
    kind: number,
    control: Buffer,
    body: Buffer,
  ): void {
    const { probeOf, roster, term, termJumpMax, received, amended, reports } = this.#options;
    if (this.#live.get(hello.from)?.connection !== connection) return;
    if (hello.isWitness) checkWitnessFrame(kind, control);
    if (kind === frameKind.replicaState)
      return amended(checked({ ...hello, ...decodeReplicaState(control) }, hello.isWitness));
    if (kind === frameKind.reportRequest || kind === frameKind.report)
      return reports.received(hello.from, kind, control);
    const message = decodeMessage(kind, control, body);
    if (message.from !== hello.from || message.to !== hello.to) {
      throw new MqError(
        'BAD_REQUEST',
        `a message from ${message.from} to ${message.to} on the connection of node ${hello.from}`,
      );
    }
    if (hello.isWitness && !admitsFromWitness(message, term(), roster.claim.lastTerm)) {
      probeOf(hello.from).refused++;
      return;
    }
    // A replica in term 0, as after a lost disk, must accept whatever term the group is in.
    if (term() !== 0 && message.term > term() + termJumpMax) {
      throw new MqError(
        'BAD_REQUEST',
        `term ${message.term} is implausibly high: this replica is in term ${term()}`,
      );
    }
    const probe = probeOf(hello.from);
    probe.receivedMessages++;
    probe.receivedBytes += FRAME_PREFIX_SIZE_BYTES + control.length + body.length;
    received(message);
  }

  #closed(
    connection: Connection,
    peerAddress: string,
    hello: Hello | null,
    failure: Error | null,
  ): void {
    if (hello !== null && this.#live.get(hello.from)?.connection === connection)
      this.#live.delete(hello.from);
    // Log only protocol violations; socket errors are routine.
    if (!isMqError(failure)) return;
    if (hello === null) this.refusedUnknownPeers++;
    else this.#options.probeOf(hello.from).refused++;
    const suppressed = this.#logLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed === null) return;
    const fields = {
      peerAddress,
      peer: hello?.from ?? null,
      code: failure.code,
      reason: closeReason(failure),
      suppressed,
    };
    if (failure.code === 'FORBIDDEN')
      this.#options.logger.info(fields, 'told a removed replica to shut down');
    else if (failure.code === 'REQUEST_TIMEOUT')
      this.#options.logger.warn(fields, 'closed a silent raft connection');
    else this.#options.logger.error(fields, 'refused a raft connection');
  }
}

/** A witness has no log, so it has nothing to claim. */
function checked(hello: Hello, isWitness: boolean): CheckedHello {
  return { ...hello, isWitness, ...(isWitness && { claim: NO_CLAIM }) };
}

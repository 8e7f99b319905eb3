/*
 * Tells a network partition from an election (ADR 0098). A replica is isolated while it has no leader,
 * and the voters that it cannot reach are a majority, which can serve its clients without it.
 *
 * A voter whose port is open or closed counts as reached. An election, a stall of any process, and
 * stopped peers therefore never make a replica isolated. Safety does not depend on the result.
 */

import {
  gauge,
  PeriodicTask,
  type Clock,
  type HostPort,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { type BrokerSettings } from '../../config/settings.js';
import { type PortState } from './probe-port.js';

const CHECK_INTERVAL_MS = 100;
/** The unreachable hosts may be lost, and then tools on the clients' hosts need this replica. */
const REFUSAL_MS = 10_000;
/** After a partition, a replica needs some seconds to reconnect to its leader. */
const RECONNECT_MS = 5_000;

export interface IsolationOptions {
  readonly settings: Pick<BrokerSettings, 'nodeId' | 'electionTimeoutMs'>;
  readonly addresses: {
    readonly voters: readonly number[];
    forPeers(): readonly (HostPort & { readonly nodeId: number })[];
  };
  /** The Raft port of a witness that votes. */
  readonly witness?: () => HostPort | null;
  readonly hasLeader: () => boolean;
  readonly probePort: (address: HostPort, timeoutMs: number) => Promise<PortState>;
  /** See `RpcServer.turnAway`. */
  readonly clients: { turnAway(): void; admitAll(): void };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Detects that this replica is isolated, and then makes its gRPC clients choose another replica. */
export class Isolation {
  readonly #options: IsolationOptions;
  readonly #task: PeriodicTask;
  #sinceMs: number | null = null;
  #unreachableAtMs = -Infinity;

  constructor(options: IsolationOptions) {
    this.#options = options;
    const { clock } = options;
    this.#task = new PeriodicTask({
      clock,
      intervalMs: CHECK_INTERVAL_MS,
      run: () => this.#check(),
    });
  }

  get isIsolated(): boolean {
    return this.#sinceMs !== null && !this.#options.hasLeader();
  }

  start(): void {
    this.#task.start();
  }

  stop(): void {
    this.#task.stop();
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_isolated',
        '1 while this replica has no leader and cannot reach the hosts of a majority, else 0.',
        () => Number(this.isIsolated),
      ),
    ];
  }

  async #check(): Promise<void> {
    const { hasLeader, clients, clock, logger } = this.#options;
    if (!hasLeader() && (await this.#isMajorityUnreachable()))
      this.#unreachableAtMs = clock.monotonicMs();
    if (hasLeader()) this.#unreachableAtMs = -Infinity;
    const nowMs = clock.monotonicMs();
    const isIsolated = nowMs - this.#unreachableAtMs < RECONNECT_MS;
    if (isIsolated !== (this.#sinceMs !== null)) {
      this.#sinceMs = isIsolated ? nowMs : null;
      if (isIsolated) logger.warn({}, 'replica isolated: a majority of the hosts is unreachable');
      else logger.info({}, 'replica no longer isolated');
    }
    if (isIsolated) clients.turnAway();
    if (nowMs - (this.#sinceMs ?? -Infinity) >= REFUSAL_MS) clients.admitAll();
  }

  async #isMajorityUnreachable(): Promise<boolean> {
    const { settings, addresses, probePort } = this.#options;
    const { voters } = addresses;
    const others: HostPort[] = addresses
      .forPeers()
      .filter(({ nodeId }) => nodeId !== settings.nodeId && voters.includes(nodeId));
    const witness = this.#options.witness?.() ?? null;
    if (witness !== null) others.push(witness);
    // A slave serves consumers while its master, the only voter, is lost.
    if (others.length < 2) return false;
    const timeoutMs = settings.electionTimeoutMs / 2;
    const states = await Promise.all(others.map((peer) => probePort(peer, timeoutMs)));
    return states.filter((state) => state === 'unreachable').length > voters.length / 2;
  }
}

/*
 * Whether other broker groups are down (ADR 0098). NameServers notice a lost host only after 20 s, and
 * routes are cached, so a broker asks the broker group itself when a client's request depends on it.
 *
 * The result only steers requests that any broker group may serve. Safety does not depend on it.
 */

import { type Clock, type HostPort } from '@raftmq/base';
import { HEALTH_SERVICE, type RpcChannel } from '@raftmq/rpc';
import { type PortState } from '../peers/probe-port.js';
import { type GroupDirectory } from './group-directory.js';

/** The timeout of each step of a check, and how long its result is used. */
const CHECK_MS = 500;
/** Requests wait for an election, because only the same broker group can deduplicate a retry. */
const ELECTION_MS = 3_000;
/** gRPC libraries wait for up to 120 s, plus a fifth, before they try an address again. */
const RECONNECT_BACKOFF_MS = 144_000;
const HEALTH_CHECK_PATH = `/${HEALTH_SERVICE}/Check`;

export interface GroupLivenessOptions {
  readonly ownGroup: string;
  readonly directory: Pick<GroupDirectory, 'leaderAddress' | 'peersOf' | 'suspect'>;
  readonly channel: (address: string) => Pick<RpcChannel, 'unary'>;
  /** Without it, no broker group is ever down. */
  readonly probePort?: ((address: HostPort, timeoutMs: number) => Promise<PortState>) | undefined;
  readonly clock: Clock;
}

interface Observation {
  /** When the last check ended. */
  atMs: number;
  pending: Promise<void> | null;
  isReachable: boolean;
  /** When a check has last found no replica. */
  unreachableAtMs: number;
  /** Since when no leader has responded; Infinity if one did. */
  leaderlessSinceMs: number;
}

/** Checks a broker group on demand, at most twice per second. */
export class GroupLiveness {
  readonly #options: GroupLivenessOptions;
  readonly #observations = new Map<string, Observation>();

  constructor(options: GroupLivenessOptions) {
    this.#options = options;
  }

  /** Whether no replica accepts connections, or no leader has responded for longer than an election takes. */
  isDown(group: string): boolean {
    const { isReachable, leaderlessSinceMs, atMs } = this.#observe(group);
    return !isReachable || atMs - leaderlessSinceMs >= ELECTION_MS;
  }

  /** Whether a replica accepts connections. Waits up to a second for a current result. Never rejects. */
  async isReachable(group: string): Promise<boolean> {
    const observation = this.#observe(group);
    await observation.pending;
    return observation.isReachable;
  }

  /** Like {@link isReachable}, but also false while clients that could not connect may still back off. */
  async isSteady(group: string): Promise<boolean> {
    const observation = this.#observe(group);
    await observation.pending;
    return this.#options.clock.monotonicMs() - observation.unreachableAtMs >= RECONNECT_BACKOFF_MS;
  }

  #observe(group: string): Observation {
    const { clock, probePort } = this.#options;
    const observation = this.#observations.get(group) ?? {
      atMs: -Infinity,
      pending: null,
      isReachable: true,
      unreachableAtMs: -Infinity,
      leaderlessSinceMs: Infinity,
    };
    this.#observations.set(group, observation);
    const isCurrent = clock.monotonicMs() - observation.atMs < CHECK_MS;
    if (isCurrent || observation.pending !== null || probePort === undefined) return observation;
    observation.pending = this.#check(group, probePort).then(({ hasLeader, isReachable }) => {
      const atMs = clock.monotonicMs();
      const leaderlessSinceMs = hasLeader
        ? Infinity
        : Math.min(observation.leaderlessSinceMs, atMs);
      if (!isReachable) observation.unreachableAtMs = atMs;
      Object.assign(observation, { atMs, pending: null, isReachable, leaderlessSinceMs });
    });
    return observation;
  }

  async #check(
    group: string,
    probePort: NonNullable<GroupLivenessOptions['probePort']>,
  ): Promise<{ hasLeader: boolean; isReachable: boolean }> {
    const { ownGroup, directory } = this.#options;
    const leader = directory.leaderAddress(group);
    if (group === ownGroup) return { hasLeader: leader !== null, isReachable: true };
    if (leader !== null && (await this.#responds(leader)))
      return { hasLeader: true, isReachable: true };
    directory.suspect(group);
    const peers = directory.peersOf(group);
    const states = await Promise.all(peers.map((peer) => probePort(peer, CHECK_MS)));
    return { hasLeader: false, isReachable: states.includes('open') };
  }

  async #responds(address: string): Promise<boolean> {
    const { channel, clock } = this.#options;
    try {
      const deadlineMs = clock.wallMs() + CHECK_MS;
      await channel(address).unary(HEALTH_CHECK_PATH, Buffer.alloc(0), { deadlineMs });
      return true;
    } catch {
      return false;
    }
  }
}

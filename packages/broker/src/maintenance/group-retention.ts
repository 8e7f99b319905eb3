import { type Clock } from '@raftmq/base';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type BrokerSettings } from '../config/settings.js';

export type RetentionLimits = Pick<BrokerSettings, 'retentionMs' | 'retentionBytes'>;

interface GroupRetentionOptions {
  /** May change at any time. */
  readonly settings: RetentionLimits & Pick<BrokerSettings, 'absentReplicaMs'>;
  readonly peers: () => Pick<PeerCalls, 'askOthers'>;
  readonly isLeader: () => boolean;
  readonly space: { readonly isShort: boolean };
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

const CALL_INTERVAL_MS = 5_000;
const CALL_TIMEOUT_MS = 1_000;

/**
 * The limits for unconsumed messages: the highest of all replicas, so that a failover takes no
 * backlog away (ADR 0068). A replica that does not respond counts for `absentReplicaMs`, while the
 * disk has space.
 */
export class GroupRetention {
  readonly #options: GroupRetentionOptions;
  readonly #others = new Map<number, RetentionLimits & { readonly atMs: number }>();
  #askedAtMs = -Infinity;
  #own: RetentionLimits | null = null;

  constructor(options: GroupRetentionOptions) {
    this.#options = options;
  }

  async limits(): Promise<RetentionLimits> {
    const { settings, isLeader, space, clock } = this.#options;
    const { retentionMs, retentionBytes } = settings;
    if (this.#own?.retentionMs !== retentionMs || this.#own.retentionBytes !== retentionBytes) {
      // A live setting also applies to the replicas that are down.
      this.#own = { retentionMs, retentionBytes };
      this.#others.clear();
      this.#askedAtMs = -Infinity;
    }
    if (clock.monotonicMs() - this.#askedAtMs >= CALL_INTERVAL_MS) await this.#ask();
    if (this.#others.size === 0 && !isLeader() && !space.isShort)
      return { retentionMs: Infinity, retentionBytes: 0 };
    const all = [settings, ...this.#others.values()];
    const sizesBytes = all.map((one) => one.retentionBytes);
    return {
      retentionMs: Math.max(...all.map((one) => one.retentionMs)),
      retentionBytes: sizesBytes.includes(0) ? 0 : Math.max(...sizesBytes),
    };
  }

  async #ask(): Promise<void> {
    const { settings, peers, space, clock } = this.#options;
    const responses = await peers().askOthers('GetRetention', {}, CALL_TIMEOUT_MS);
    const atMs = (this.#askedAtMs = clock.monotonicMs());
    for (const [nodeId, other] of this.#others)
      if (space.isShort || atMs - other.atMs > settings.absentReplicaMs)
        this.#others.delete(nodeId);
    for (const { nodeId, response } of responses) this.#others.set(nodeId, { ...response, atMs });
  }
}

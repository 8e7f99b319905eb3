import { type Clock } from '@raftmq/base';
import { type ReplicaRetention, type RetentionFile } from '@raftmq/broker-store';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type LiveSettings } from '../config/live-settings.js';
import { type BrokerSettings } from '../config/settings.js';

type RetentionLimits = Pick<BrokerSettings, 'retentionMs' | 'retentionBytes'>;

interface GroupRetentionOptions {
  readonly live: Pick<LiveSettings, 'current' | 'started' | 'isClusterWide'>;
  readonly members: { readonly peers: readonly { readonly nodeId: number }[] };
  readonly peers: () => Pick<PeerCalls, 'askOthers'>;
  readonly file: Pick<RetentionFile, 'load' | 'save'>;
  readonly isLeader: () => boolean;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

const CALL_INTERVAL_MS = 5_000;
const CALL_TIMEOUT_MS = 1_000;
const UNLIMITED = { retentionMs: Infinity, retentionBytes: 0, diskRetention: 'consumed' };

/**
 * The limits of the broker group: the highest of all replicas, so that a failover takes no
 * backlog away (ADR 0068). A replica that is down counts until it is removed.
 */
export class GroupRetention {
  readonly #options: GroupRetentionOptions;
  readonly #known = new Map<number, ReplicaRetention>();
  #askedAtMs = -Infinity;
  #isFileDamaged = false;

  constructor(options: GroupRetentionOptions) {
    this.#options = options;
  }

  get limits(): RetentionLimits {
    const sizesBytes = this.#values('retentionBytes');
    return {
      retentionMs: Math.max(...this.#values('retentionMs')),
      retentionBytes: sizesBytes.includes(0) ? 0 : Math.max(...sizesBytes),
    };
  }

  /** The setting that deletes the least. */
  get diskRetention(): BrokerSettings['diskRetention'] {
    const values = this.#values('diskRetention');
    if (values.includes('off')) return 'off';
    return values.every((one) => one === 'all') ? 'all' : 'consumed';
  }

  /** The response to `GetRetention`. */
  describe(): { replicas: ReplicaRetention[] } {
    const { nodeId, retentionMs, retentionBytes, diskRetention } = this.#options.live.started;
    return { replicas: [{ nodeId, retentionMs, retentionBytes, diskRetention }, ...this.#others] };
  }

  /** Asks the other replicas, unless it has just done so. Calls must not overlap. Never rejects. */
  async refresh(): Promise<void> {
    const { peers, file, clock } = this.#options;
    if (this.#askedAtMs === -Infinity) {
      const saved = await file.load();
      this.#isFileDamaged = saved === null;
      for (const one of saved ?? []) this.#known.set(one.nodeId, one);
    } else if (this.#knowsAll && clock.monotonicMs() - this.#askedAtMs < CALL_INTERVAL_MS) return;
    const responses = await peers().askOthers('GetRetention', {}, CALL_TIMEOUT_MS);
    this.#askedAtMs = clock.monotonicMs();
    for (const { nodeId, response } of responses)
      for (const one of response.replicas)
        if (one.nodeId === nodeId || !this.#known.has(one.nodeId)) this.#known.set(one.nodeId, one);
    this.#isFileDamaged &&= !this.#knowsAll;
    if (!this.#isFileDamaged) await file.save(this.#others);
  }

  #values<Name extends keyof typeof UNLIMITED>(name: Name): (typeof UNLIMITED)[Name][] {
    const { live, isLeader } = this.#options;
    const all: (typeof UNLIMITED)[] = [live.current];
    if (!live.isClusterWide(name)) {
      all.push(...this.#others);
      if (this.#isFileDamaged || (all.length === 1 && !isLeader())) all.push(UNLIMITED);
    }
    return all.map((one) => one[name]);
  }

  get #otherIds(): number[] {
    const { members, live } = this.#options;
    return members.peers.map(({ nodeId }) => nodeId).filter((id) => id !== live.started.nodeId);
  }

  get #others(): ReplicaRetention[] {
    return this.#otherIds.flatMap((id) => this.#known.get(id) ?? []);
  }

  get #knowsAll(): boolean {
    return this.#otherIds.every((id) => this.#known.has(id));
  }
}

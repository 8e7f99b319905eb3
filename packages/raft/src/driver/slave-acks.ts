import { isMqError, RingQueue } from '@raftmq/base';
import { lagCauseOf } from '../core/in-sync.js';
import { slaveOf } from '../core/membership.js';
import { type RaftCore, type SlowFollower } from '../core/raft-core.js';
import { type NodeId, type SlaveMode } from '../core/types.js';
import { type RaftProbe } from './probe.js';
import { type RaftDriverOptions } from './raft-driver-options.js';
import { type RaftDriverConfig } from './settings.js';

/** Whether the slave has stored the master's committed entries, or why that is not known. */
export type SlaveOutcome = 'stored' | 'unavailable' | 'timeout';

interface Wait {
  readonly slaveId: NodeId;
  readonly index: number;
  readonly untilMs: number;
  readonly outcome: Promise<SlaveOutcome>;
  readonly resolve: (outcome: SlaveOutcome) => void;
}

type Parts = Pick<RaftDriverOptions, 'log' | 'clock' | 'transport'>;

/** Measuring the slave's lag reads the log, so a result is used for this long. */
const LAG_SAMPLE_MS = 200;

/**
 * Lets a synchronous master wait until its slave has stored the committed entries (R34). Callers at
 * the same commit index share one wait, so there is at most one per entry, for `slaveTimeoutMs`.
 *
 * After a timeout, the slave is unavailable, like one that is down, until it has stored in half of
 * that time all that was committed at its start. Further waits would only make clients time out.
 */
export class SlaveAcks {
  readonly #parts: Parts;
  readonly #config: RaftDriverConfig;
  readonly #probe: RaftProbe;
  /** Oldest first. */
  readonly #waits = new RingQueue<Wait>();
  /** Set while the slave is too slow: the entry that it must store next, and since when. */
  #round: { readonly index: number; readonly beganMs: number } | null = null;
  #lagBytes = 0;
  #lagSampledAtMs = -Infinity;

  constructor(parts: Parts, config: RaftDriverConfig, probe: RaftProbe) {
    this.#parts = parts;
    this.#config = config;
    this.#probe = probe;
  }

  get isWaiting(): boolean {
    return this.#waits.size > 0;
  }

  /**
   * How this replica replicates as a master; null if the group is not a pair. A promoted slave keeps
   * the mode of its old master until it is configured as a master itself.
   */
  modeOf(core: RaftCore): SlaveMode | null {
    const { slave } = core;
    if (slave === null && core.voters.length !== 1) return null;
    const { brokerRole } = this.#config;
    if (brokerRole === 'SYNC_MASTER') return 'sync';
    if (brokerRole === 'ASYNC_MASTER') return 'async';
    if (slave !== null) return slave.slave!;
    return brokerRole === 'SLAVE'
      ? (slaveOf(core.membership?.before?.members)?.slave ?? null)
      : null;
  }

  /**
   * Whether this synchronous master has never had a slave, and so confirms entries alone. No replica
   * can be promoted without them: a later slave is admitted only when it has copied them.
   */
  confirmsAlone(core: RaftCore): boolean {
    // A replica that a recovery has removed cannot be promoted, and its entry has no `before`.
    const { removed = [], before = null } = core.membership ?? {};
    const hadSlave = core.slave !== null || (removed.length > 0 && before !== null);
    return !hadSlave && !this.#config.requireSlave && this.modeOf(core) === 'sync';
  }

  /** The slave, while it is connected and too slow to be waited for. */
  slowSlave(core: RaftCore): SlowFollower | null {
    const { clock, transport } = this.#parts;
    const id = core.slave?.id;
    if (this.#round === null || id === undefined || !transport.isConnected(id)) return null;
    const progress = core.progressOf(id);
    return progress ? { id, cause: lagCauseOf(progress, core.config, clock.monotonicMs()) } : null;
  }

  /** See `RaftDriver.awaitSlave`. */
  wait(core: RaftCore): Promise<SlaveOutcome> | null {
    if (this.modeOf(core) !== 'sync' || this.confirmsAlone(core)) return null;
    const { slave, commitIndex: index } = core;
    if (slave !== null && this.#hasStored(core, slave.id, index)) return null;
    const nowMs = this.#parts.clock.monotonicMs();
    if (slave === null || !this.#isAvailable(core, slave.id, nowMs)) {
      this.#probe.slaveUnavailable++;
      return Promise.resolve('unavailable');
    }
    const last = this.isWaiting ? this.#waits.at(this.#waits.size - 1) : undefined;
    if (last?.index === index) return last.outcome;
    let resolve!: Wait['resolve'];
    const outcome = new Promise<SlaveOutcome>((settle) => (resolve = settle));
    const untilMs = nowMs + this.#config.slaveTimeoutMs;
    this.#waits.push({ slaveId: slave.id, index, untilMs, outcome, resolve });
    return outcome;
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore, nowMs: number): void {
    if (this.#round !== null) this.#endRound(core, nowMs);
    for (let head = this.#waits.peek(); head !== undefined; head = this.#waits.peek()) {
      const isStored = this.#hasStored(core, head.slaveId, head.index);
      if (!isStored && nowMs < head.untilMs) return;
      if (!isStored) {
        this.#probe.slaveTimeouts++;
        this.#round ??= { index: core.commitIndex, beganMs: nowMs };
      }
      this.#waits.shift();
      head.resolve(isStored ? 'stored' : 'timeout');
    }
  }

  /** Ends all waits, because this replica stops. */
  stop(): void {
    while (this.isWaiting) this.#waits.shift()!.resolve('unavailable');
  }

  #endRound(core: RaftCore, nowMs: number): void {
    const { slave, commitIndex } = core;
    const { index, beganMs } = this.#round!;
    if (slave !== null && !this.#hasStored(core, slave.id, index)) return;
    const keepsUp = nowMs - beganMs < this.#config.slaveTimeoutMs / 2;
    const isOver = slave === null || keepsUp || index === commitIndex;
    this.#round = isOver ? null : { index: commitIndex, beganMs: nowMs };
  }

  #hasStored(core: RaftCore, slaveId: NodeId, index: number): boolean {
    const progress = core.progressOf(slaveId);
    return progress?.recovery === 0 && progress.matchIndex >= index;
  }

  #isAvailable(core: RaftCore, slaveId: NodeId, nowMs: number): boolean {
    const { log, transport } = this.#parts;
    const progress = core.progressOf(slaveId);
    if (progress?.recovery !== 0 || !transport.isConnected(slaveId)) return false;
    if (this.#round !== null) return false;
    // The position of a slave that has just connected is not known yet.
    if (progress.state === 'probe') return true;
    const nextIndex = progress.matchIndex + 1;
    if (nextIndex < log.firstIndex) return false;
    if (nowMs - this.#lagSampledAtMs >= LAG_SAMPLE_MS) {
      this.#lagSampledAtMs = nowMs;
      try {
        this.#lagBytes = log.endPosition - log.read(nextIndex, nextIndex, 1)[0]!.position;
      } catch (error) {
        // The slave cannot get past a damaged entry.
        if (!isMqError(error) || error.code !== 'LOG_CORRUPTED') throw error;
        this.#lagBytes = Infinity;
      }
    }
    return this.#lagBytes <= this.#config.maxSlaveLagBytes;
  }
}

import { RingQueue } from '@raftmq/base';
import { type Entry } from '../core/entry.js';
import { type RaftCore } from '../core/raft-core.js';
import { type Proposal } from '../ports.js';
import { type RaftProbe } from './probe.js';
import { type RaftDriverOptions } from './raft-driver-options.js';
import { type RaftDriverConfig } from './settings.js';

interface Uncommitted {
  readonly index: number;
  readonly term: number;
  readonly sealedAtMs: number;
  /** Until they are told. */
  proposals: readonly Proposal[];
  toldRecords: number;
}

type Parts = Pick<RaftDriverOptions, 'log' | 'clock' | 'logger'>;

/**
 * Asynchronous replication (docs/adr/0022-asynchronous-replication.md): tells proposals that the leader's own log has them, while
 * it holds its lease and its oldest uncommitted entry is young. So all that one leader can lose was told within `maxAsyncLagMs`.
 */
export class EarlyAcks {
  readonly #parts: Parts;
  readonly #probe: RaftProbe;
  readonly #lagMaxMs: number;
  /** Of one term, oldest first; `maxUncommittedEntries` at most. */
  readonly #entries = new RingQueue<Uncommitted>();
  /** So many of them were told. */
  #told = 0;

  constructor(parts: Parts, config: RaftDriverConfig, probe: RaftProbe) {
    this.#parts = parts;
    this.#probe = probe;
    // Whoever waited longer has heard "unknown".
    this.#lagMaxMs = Math.min(config.maxAsyncLagMs, config.proposalTimeoutMs);
  }

  sealed({ index, term }: Entry, proposals: readonly Proposal[], sealedAtMs: number): void {
    this.#entries.push({ index, term, sealedAtMs, proposals, toldRecords: 0 });
  }

  /** Behind each step of the core. */
  stepped(core: RaftCore): void {
    this.#dropDecided(core.commitIndex);
    for (;;) {
      const next = this.#entries.at(this.#told);
      if (next?.term !== core.term || next.index > core.durableIndex) return;
      const nowMs = this.#parts.clock.monotonicMs();
      if (!core.leaseValid(nowMs)) return;
      if (nowMs - this.#entries.peek()!.sealedAtMs >= this.#lagMaxMs) return;
      this.#told++;
      for (const proposal of next.proposals) {
        if (proposal.storedByLeader === undefined) continue;
        next.toldRecords += proposal.recordCount;
        proposal.storedByLeader();
      }
      next.proposals = [];
      this.#probe.earlyRecords += next.toldRecords;
    }
  }

  /** An entry is decided when its index is committed, or any entry of a later term. */
  #dropDecided(commitIndex: number): void {
    const { log, logger } = this.#parts;
    let messages = 0;
    for (let head = this.#entries.peek(); head !== undefined; head = this.#entries.peek()) {
      const term = log.termAt(Math.min(head.index, commitIndex));
      if (head.index > commitIndex && term <= head.term) break;
      if (term !== head.term) messages += head.toldRecords;
      this.#entries.shift();
      if (this.#told > 0) this.#told--;
    }
    if (messages === 0) return;
    this.#probe.earlyRecordsLost += messages;
    logger.error(
      { messages },
      'acknowledged messages are lost: the leader changed before they were replicated. With brokerRole SYNC_DOUBLE_WRITE that cannot happen',
    );
  }
}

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
  /** Emptied once they are acknowledged. */
  proposals: readonly Proposal[];
  ackedRecords: number;
}

type Parts = Pick<RaftDriverOptions, 'log' | 'clock' | 'logger'>;

/**
 * Asynchronous replication (docs/internals/adr/0022-asynchronous-replication.md). Notifies proposals once the
 * leader's own log has them, provided that the lease is valid and the oldest uncommitted entry is
 * recent. A failover can therefore lose at most `maxAsyncLagMs` of acknowledged writes.
 */
export class EarlyAcks {
  readonly #parts: Parts;
  readonly #probe: RaftProbe;
  readonly #lagMaxMs: number;
  /** Entries of one term, oldest first; at most `maxUncommittedEntries`. */
  readonly #entries = new RingQueue<Uncommitted>();
  /** How many of `#entries` have been acknowledged. */
  #ackedCount = 0;

  constructor(parts: Parts, config: RaftDriverConfig, probe: RaftProbe) {
    this.#parts = parts;
    this.#probe = probe;
    // A proposal older than its timeout has already been rejected as "unknown".
    this.#lagMaxMs = Math.min(config.maxAsyncLagMs, config.proposalTimeoutMs);
  }

  sealed({ index, term }: Entry, proposals: readonly Proposal[], sealedAtMs: number): void {
    this.#entries.push({ index, term, sealedAtMs, proposals, ackedRecords: 0 });
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore): void {
    this.#dropDecided(core.commitIndex);
    for (;;) {
      const next = this.#entries.at(this.#ackedCount);
      if (next?.term !== core.term || next.index > core.durableIndex) return;
      const nowMs = this.#parts.clock.monotonicMs();
      if (!core.leaseValid(nowMs)) return;
      if (nowMs - this.#entries.peek()!.sealedAtMs >= this.#lagMaxMs) return;
      this.#ackedCount++;
      for (const proposal of next.proposals) {
        if (proposal.storedByLeader === undefined) continue;
        next.ackedRecords += proposal.messageCount ?? proposal.recordCount;
        proposal.storedByLeader();
      }
      next.proposals = [];
      this.#probe.earlyRecords += next.ackedRecords;
    }
  }

  /** An entry's outcome is known once its index, or any entry of a later term, is committed. */
  #dropDecided(commitIndex: number): void {
    const { log, logger } = this.#parts;
    let messages = 0;
    for (let head = this.#entries.peek(); head !== undefined; head = this.#entries.peek()) {
      const term = log.termAt(Math.min(head.index, commitIndex));
      if (head.index > commitIndex && term <= head.term) break;
      if (term !== head.term) messages += head.ackedRecords;
      this.#entries.shift();
      if (this.#ackedCount > 0) this.#ackedCount--;
    }
    if (messages === 0) return;
    this.#probe.earlyRecordsLost += messages;
    logger.error(
      { messages },
      'acknowledged messages are lost: the leader changed before they were replicated. Set ' +
        'brokerRole to SYNC_DOUBLE_WRITE to prevent this',
    );
  }
}

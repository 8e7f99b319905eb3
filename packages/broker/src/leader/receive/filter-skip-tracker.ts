import { type Clock } from '@raftmq/base';
import { type Tables } from '../../state/tables/tables.js';
import { type ProposedRecord, type RecordsProposer } from '../common/proposals.js';
import { type PollRegistry } from './poll-registry.js';
import { type QueueLock } from './queue-locks.js';

const WRITE_INTERVAL_MS = 5_000;
/** Queues in one proposal. */
const QUEUES_MAX = 256;

interface Place {
  readonly group: string;
  readonly topic: string;
}

export interface FilterSkipTrackerOptions {
  readonly tables: Tables;
  readonly proposer: RecordsProposer;
  readonly polls: PollRegistry;
  readonly clock: Clock;
}

/**
 * What a filter passed over counts as consumed. Where nothing was handed out behind it, only this leader knows: it is written
 * to the log every few seconds, so that the next leader goes on there, whatever filter it meets.
 */
export class FilterSkipTracker {
  readonly #options: FilterSkipTrackerOptions;
  #places = new Map<QueueLock, Place>();
  #isArmed = false;

  constructor(options: FilterSkipTrackerOptions) {
    this.#options = options;
  }

  /** `scanFrom` of the queue moved on. */
  moved(lock: QueueLock, { group, topic }: Place): void {
    // Of lite topics there are very many, and only their own subscribers ask.
    if (lock.lite) return;
    this.#places.set(lock, { group, topic });
    if (this.#isArmed) return;
    this.#isArmed = true;
    this.#options.clock.setTimer(WRITE_INTERVAL_MS, () => {
      this.#isArmed = false;
      void this.#write();
    });
  }

  /** Another leader knows nothing of these. */
  clear(): void {
    this.#places.clear();
  }

  async #write(): Promise<void> {
    const { proposer, polls } = this.#options;
    const places = this.#places;
    this.#places = new Map();
    const locks: QueueLock[] = [];
    const records: ProposedRecord[] = [];
    for (const [lock, place] of places) {
      if (records.length === QUEUES_MAX || lock.locked) this.moved(lock, place);
      else if (this.#isNews(lock, place)) {
        records.push(skipRecord(lock, place));
        locks.push(lock);
      }
    }
    if (records.length === 0) return;
    // A delivery that is planned meanwhile might hand out what lies below.
    for (const lock of locks) lock.locked = true;
    try {
      await proposer.propose(records);
    } catch {
      // Should it take effect later all the same, a delivery may have been planned: they are looked at anew.
    }
    for (const lock of locks) {
      lock.locked = false;
      const { group, topic } = places.get(lock)!;
      polls.wake(topic, group);
    }
  }

  #isNews({ queueId, scanFrom }: QueueLock, { group, topic }: Place): boolean {
    const state = this.#options.tables.delivery(group, topic, queueId)?.state;
    if (state === undefined) return scanFrom > 0;
    // An ordered queue begins anew at its first message without an ack.
    if (state.kind === 'ordered' && !state.quiet) return false;
    return scanFrom > state.nextOffset;
  }
}

/** Hands out nothing, and counts all below as looked at. */
function skipRecord(lock: QueueLock, place: Place): ProposedRecord {
  const { queueId, epoch, scanFrom: endOffset } = lock;
  const nobody = { clientId: '', autoRenew: false, invisibleMs: 0, attemptId: null };
  return { command: { kind: 'deliver', ...place, queueId, epoch, runs: [], endOffset, ...nobody } };
}

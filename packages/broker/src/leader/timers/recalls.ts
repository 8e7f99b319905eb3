import { MqError } from '@raftmq/base';
import { timerKey } from '@raftmq/broker-store/schema';
import { RecallHandles, storedMessageId, storedTopic, type RecallHandle } from '@raftmq/protocol';
import { notLeading } from '../common/leadership.js';
import {
  OutcomeUnknown,
  type ProposedRecord,
  type RecordsProposer,
  OpenProposals,
} from '../common/proposals.js';
import { type TimerName, type StoredTimer } from '../../state/tables/timers-row.js';
import { type TimerProbe } from './probe.js';
import { type TimerWindow, type WaitingTimer } from './timer-window.js';
import { type LeaderContext } from '../common/context.js';

export interface RecallsOptions extends Pick<LeaderContext, 'tables' | 'state' | 'brokerGroup'> {
  readonly window: TimerWindow;
  readonly records: RecordsProposer;
  readonly probe: TimerProbe;
  readonly recallEnable: boolean;
  /** Whether the log shows that this message was stored and then recalled. */
  readonly wasRecalled: (topic: string, timer: RecallHandle) => Promise<boolean>;
  /** Called when a recall is committed. */
  readonly recalled: (timer: StoredTimer) => void;
  /** Called when a claimed timer is pending again. */
  readonly released: () => void;
}

/** Recalls (cancels) delayed messages. Concurrent recalls of one message share one proposal. */
export class Recalls {
  readonly #options: RecallsOptions;
  /** By timer key. */
  readonly #open: OpenProposals<string, Promise<void>>;
  #handles: RecallHandles | null = null;

  constructor(options: RecallsOptions) {
    this.#options = options;
    this.#open = new OpenProposals(options.state);
  }

  /** The recall handle of a delayed message; '' if recall is disabled or the secret is missing. */
  handle(topic: string, timer: RecallHandle): string {
    const handles = this.#options.recallEnable ? this.#makeHandles() : null;
    return handles === null ? '' : handles.make(topic, timer);
  }

  /** @throws MqError FORBIDDEN if producers may not recall messages */
  requireEnabled(): void {
    if (!this.#options.recallEnable) {
      throw new MqError(
        'FORBIDDEN',
        'recall failed, operation is forbidden: the setting recallEnable is off',
      );
    }
  }

  /** See `TimerService.recall`. */
  async recallBy(topic: string, handle: string): Promise<string> {
    this.requireEnabled();
    const timer = this.#makeHandles()?.parse(handle, topic) ?? null;
    if (timer === null) {
      this.#options.probe.recallsFailed++;
      throw new MqError(
        'RECALL_FAILED',
        `recall handle is invalid: it was not issued by this broker group for a message of topic ${topic}`,
      );
    }
    if (this.#options.tables.divergences.exists) await this.#requireSameMessage(topic, timer);
    await this.recall({ dueMs: timer.dueMs, id: timer.timerId });
    return timer.messageId;
  }

  /** A new timer can have the id and the due time of a lost one, and a missing one may be lost. */
  async #requireSameMessage(topic: string, timer: RecallHandle): Promise<void> {
    const { tables, probe, wasRecalled } = this.#options;
    const { dueMs, timerId, messageId } = timer;
    if (timerId <= tables.timers.lastId) {
      const row = await tables.cold.get(timerKey(dueMs, timerId));
      const isKnown =
        row === null
          ? await wasRecalled(topic, timer)
          : storedMessageId(row) === messageId && storedTopic(row) === topic;
      if (isKnown) return;
    }
    probe.recallsFailed++;
    throw delivered('the message was already delivered, or lost in a promotion or a restore');
  }

  /** Returns null until the log has the secret that signs the handles. */
  #makeHandles(): RecallHandles | null {
    const { tables, brokerGroup } = this.#options;
    const { secret } = tables.shared;
    if (secret === null) return null;
    return (this.#handles ??= new RecallHandles(secret, brokerGroup));
  }

  /**
   * @throws MqError RECALL_FAILED if the message was or is being delivered, or the error of the
   *   proposal
   */
  async recall(name: TimerName): Promise<void> {
    const key = timerKey(name.dueMs, name.id);
    let recall = this.#open.isUnknown(key) ? undefined : this.#open.get(key);
    if (recall === undefined) {
      recall = this.#recall(name);
      this.#open.add([[key, recall]], recall);
    }
    try {
      await recall;
    } catch (error) {
      this.#options.probe.recallsFailed++;
      throw error;
    }
  }

  /** See `TimerService.replace`. */
  async replace(
    names: readonly TimerName[],
    replacement: (record: Buffer) => ProposedRecord,
  ): Promise<number> {
    const { tables, window, records, recalled, released } = this.#options;
    const { term } = this.#open;
    const claimed = new Set(names.flatMap((name) => window.claim(name) ?? []));
    const pending: (StoredTimer & { readonly claim: WaitingTimer })[] = [];
    try {
      for (const claim of claimed) {
        const record = await tables.cold.get(timerKey(claim.dueMs, claim.id));
        if (record !== null) pending.push({ dueMs: claim.dueMs, id: claim.id, record, claim });
      }
      if (term !== this.#open.term) throw notLeading();
      if (pending.length === 0) return 0;
      await records.propose(
        pending.flatMap(({ dueMs, id, record }): ProposedRecord[] => [
          replacement(record),
          { command: { kind: 'recall-timer', dueMs, id } },
        ]),
      );
      if (term === this.#open.term) pending.forEach(recalled);
      return pending.length;
    } catch (error) {
      // As for a recall, these timers stay claimed.
      if (error instanceof OutcomeUnknown) for (const { claim } of pending) claimed.delete(claim);
      throw error;
    } finally {
      for (const claim of claimed) window.release(claim);
      released();
    }
  }

  async #recall(name: TimerName): Promise<void> {
    const { tables, window, records, probe, recalled, released } = this.#options;
    const { term } = this.#open;
    const timer = window.claim(name);
    if (timer === null) throw delivered('the message is already being delivered or recalled');
    let decided = false;
    try {
      const row = await tables.cold.get(timerKey(name.dueMs, name.id));
      if (term !== this.#open.term) throw notLeading();
      if (row === null) {
        // Timers never fire early, so a missing timer that is due after the last fired timer was
        // already recalled.
        if (name.dueMs > tables.timers.firedThroughMs) return;
        throw delivered('the message was already delivered or recalled');
      }
      await records.command({ kind: 'recall-timer', dueMs: name.dueMs, id: name.id });
      decided = true;
      probe.recalled++;
      if (term === this.#open.term) recalled({ ...name, record: row });
    } catch (error) {
      // The recall may still commit, so the timer stays claimed until the entry is applied or the
      // term ends.
      decided = error instanceof OutcomeUnknown;
      throw error;
    } finally {
      if (!decided) {
        window.release(timer);
        released();
      }
    }
  }
}

function delivered(what: string): MqError {
  return new MqError('RECALL_FAILED', `recall failed: ${what}; it can no longer be recalled`);
}

/*
 * Delayed messages (scheduled or timed messages) on the leader: storing them, firing them at their
 * delivery time, and recalling them. Each pending message is one timer.
 *
 * Invariants: a message is never delivered before its delivery time, and each timer ends exactly
 * once, by firing or by recall. The message enters its queue in the same log entry that removes its
 * timer.
 *
 * Callers: the send path and the messaging service. The replicated side is
 * state/commands/timers.ts.
 */

import {
  assert,
  errorText,
  MqError,
  type CancelTimer,
  type ShareUser,
  type GroupMs,
} from '@raftmq/base';
import { ReadFailure } from '@raftmq/broker-store';
import {
  deliveryDelayMs,
  prepareStoredMessage,
  protocolLimits,
  propertyName,
  storedQueueOffset,
  storedTopic,
  storedChosenQueue,
} from '@raftmq/protocol';
import { type RejectReason } from '@raftmq/raft';
import { type SendOutcome, type SentMessage } from '../../messaging.js';
import {
  type NextOffsets,
  type ProposedRecord,
  type Proposer,
  type RecordsProposer,
} from '../common/proposals.js';
import { requireSlave } from '../common/slave-confirmation.js';
import { prepareSent, checkSendSize, type SendSlices } from '../send/sends.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type TimerEffects, type TimerName } from '../../state/tables/timers-row.js';
import { PendingTimers } from './pending-timers.js';
import { countFired, createTimerProbe, type TimerProbe } from './probe.js';
import { Recalls } from './recalls.js';
import { type TimerSettings } from './settings.js';
import {
  TimerDeduplicator,
  type TimedCall,
  type TimerDeduplicatorOptions,
  type TimedPlace,
} from './timer-deduplicator.js';
import {
  FireProposal,
  PutTimersProposal,
  type FiredMessage,
  type TimedMessage,
} from './timer-proposals.js';
import { TimerWindow, type WaitingTimer } from './timer-window.js';
import { TimerShares } from './timer-shares.js';
import { type QueueSelector } from '../send/queue-selector.js';
import { type LeaderContext } from '../common/context.js';

export interface TimerServiceOptions
  extends Omit<LeaderContext, 'proposer' | 'settings'>, Omit<TimerDeduplicatorOptions, 'put'> {
  readonly proposer: Proposer;
  readonly records: RecordsProposer;
  readonly offsets: NextOffsets;
  readonly settings: Omit<TimerSettings, 'maxTimerDelayMs' | 'messageDelayLevel'>;
  /** Called if timers cannot be loaded, unless the state store has reported the cause itself. */
  readonly onFatal: (error: unknown) => void;
  /** While this is true, due timers wait: firing copies them to the log, which could fill the disk. */
  readonly isDiskCritical: () => boolean;
  readonly queueSelector: QueueSelector;
}

/** The limits for one proposal of due timers. */
const BATCH_COUNT_MAX = 1_024;
const BATCH_BYTES_MAX = 512 * 1024;
/** The limits for all in-flight proposals together, which may be applied as one entry. */
const IN_FLIGHT_COUNT_MAX = 2 * BATCH_COUNT_MAX;
const IN_FLIGHT_BYTES_MAX = 4 * BATCH_BYTES_MAX;
/** The longest sleep while timers are pending, because the wall clock may jump. */
const SLEEP_MS_MAX = 1_000;
const RETRY_MS = 100;

/** See `MessageQueries.timersOf`. */
interface TimerHistory {
  timersOf(topic: string, messageId: string, aboutMs: GroupMs): Promise<TimerName[] | null>;
}

/** Timers of one proposal. */
interface FiringBatch {
  readonly timers: readonly WaitingTimer[];
  readonly sizeBytes: number;
  /** The number of these timers that have not ended yet. */
  left: number;
}

/**
 * Stores and fires delayed messages. The leader keeps the timers that are due next in memory and
 * fires them, in batches, when group time reaches their due time.
 *
 * Firing or recalling a timer claims it. The claim lasts until the log ends the timer, the proposal
 * is known to have failed, or leadership ends, so a timer ends only once.
 */
export class TimerService {
  readonly probe: TimerProbe = createTimerProbe();
  readonly shares: TimerShares;
  /** Searches the log. Without it, a repeated recall fails after a promotion or a restore. */
  history: TimerHistory | null = null;
  readonly #options: TimerServiceOptions;
  readonly #window: TimerWindow;
  readonly #recalls: Recalls;
  readonly #deduplicator: TimerDeduplicator;
  /** By timer id. */
  readonly #firing = new Map<number, FiringBatch>();
  #firingBytes = 0;
  #byTopic: PendingTimers | null = null;
  /** Delayed messages that are proposed but not yet counted in the state. */
  #putting = 0;
  #retryAtMs = 0;
  #hasLoadFailed = false;
  #armedForMs = Infinity;
  #cancel: CancelTimer = () => undefined;

  constructor(options: TimerServiceOptions) {
    this.#options = options;
    const { tables, settings } = options;
    this.#window = new TimerWindow({
      cold: tables.cold,
      timers: tables.timers,
      countMax: settings.maxLoadedTimers,
      bytesMax: settings.maxLoadedTimerBytes,
    });
    this.shares = new TimerShares(tables.timers, () => settings.maxTimers);
    this.#deduplicator = new TimerDeduplicator({
      ...options,
      put: (call) => this.shares.charge(call.user, call.timed, () => this.#put(call)),
    });
    this.#recalls = new Recalls({
      ...options,
      window: this.#window,
      probe: this.probe,
      recallEnable: settings.recallEnable,
      wasRecalled: async (topic, { messageId, dueMs }) =>
        (await this.history?.timersOf(topic, messageId, dueMs))?.length === 0,
      recalled: (timer) => this.#byTopic?.over(timer),
      released: () => this.#scheduleCheck(),
    });
  }

  /** The number of pending delayed messages. */
  get pending(): number {
    return this.#options.tables.timers.pending;
  }

  /** Gauge: the number of timers in memory. */
  get loaded(): number {
    return this.#window.size;
  }

  /** Gauge: the size of the messages in memory. */
  get loadedBytes(): number {
    return this.#window.bytes;
  }

  /** How long the next delayed message has been due; 0 if none is. */
  get overdueMs(): number {
    return Math.max(0, this.#options.clock.wallMs() - this.#window.nextDueMs);
  }

  /** The first call of a term reads the stored timers. Only the leader keeps the result current. */
  async pendingByTopic(): Promise<Pick<PendingTimers, 'countOf' | 'counts'>> {
    const { tables, clock } = this.#options;
    const byTopic = (this.#byTopic ??= new PendingTimers(tables, clock));
    await byTopic.loaded;
    return byTopic;
  }

  /** Called when leadership begins, after all earlier committed entries are applied. */
  start(): void {
    this.stop();
    this.#scheduleCheck();
  }

  stop(): void {
    this.#disarm();
    this.#window.reset();
    this.shares.clear();
    this.#byTopic = null;
    this.#firing.clear();
    this.#firingBytes = 0;
    this.#retryAtMs = 0;
    this.#hasLoadFailed = false;
  }

  /** Called by the state machine. Any proposal is deferred until the Raft driver has returned. */
  applied(effects: TimerEffects): void {
    if (!this.#options.leadership.serves) return;
    this.shares.applied(effects);
    for (const timer of effects.put) {
      this.#window.put(timer);
      this.#byTopic?.put(timer);
    }
    for (const id of effects.over) this.#over(id);
    if (effects.over.length > 0 || this.#nextCheckMs() < this.#armedForMs) this.#scheduleCheck();
  }

  /**
   * Stores the delayed messages of one send call. Those already due go directly to `queueId`.
   * @param sender see `PrepareOptions.sender`
   * @throws MqError TOO_MANY_REQUESTS if too many delayed messages are pending, or the error of the
   *   proposal
   */
  async send(
    topic: TopicRow,
    messages: readonly SentMessage[],
    queueId: number,
    sender: number,
    user: ShareUser = null,
    slices?: SendSlices,
  ): Promise<readonly SendOutcome[]> {
    const { name } = topic.config;
    const prepare = (message: SentMessage): TimedMessage => this.#prepare(name, message, sender);
    const timed = slices ? await slices.slicer.map(messages, prepare) : messages.map(prepare);
    slices?.check();
    checkSendSize(
      timed.map(({ prepared }) => prepared),
      protocolLimits.pendingSendSizeBytesMax,
    );
    const call = { topic, queueId, messages, timed, user };
    const places = await this.#deduplicator.send(call, (waiting) =>
      this.checkCapacity(waiting, user),
    );
    const sent = (place: TimedPlace, i: number): SendOutcome =>
      this.#sent(name, messages[i]!, place);
    return slices?.slicer.map(places, sent) ?? places.map(sent);
  }

  #put({ topic, timed, queueId }: TimedCall): Promise<readonly number[]> {
    const { proposer, offsets, clock } = this.#options;
    const waiting = timed.reduce((sum, { dueMs }) => sum + (dueMs === null ? 0 : 1), 0);
    this.#putting += waiting;
    return new Promise((resolve, reject) => {
      const proposal = new PutTimersProposal(
        timed,
        queueId,
        offsets,
        (ids) => {
          this.#putting -= waiting;
          const nowMs = clock.wallMs();
          const delays = this.probe.put.add(topic.config.name, '', waiting);
          for (const { dueMs } of timed)
            if (dueMs !== null) delays?.add(Math.max(0, dueMs - nowMs) / 1_000);
          this.probe.putRate.add(nowMs, waiting);
          resolve(ids);
        },
        (error) => {
          this.#putting -= waiting;
          reject(error);
        },
      );
      proposer.propose(proposal);
    });
  }

  /**
   * Recalls a pending delayed message.
   * @returns its message id
   * @throws MqError RECALL_FAILED if the handle is invalid or the message is no longer pending
   */
  async recall(topic: string, handle: string): Promise<string> {
    this.#options.leadership.requireLeader();
    const messageId = await this.#recalls.recallBy(topic, handle);
    await requireSlave(this.#options.proposer, 'recall');
    return messageId;
  }

  /** Like {@link recall}, for a producer that has named its message by id. */
  async recallTimers(timers: readonly TimerName[]): Promise<void> {
    this.#options.leadership.requireLeader();
    this.#recalls.requireEnabled();
    for (const timer of timers) await this.#recalls.recall(timer);
    await requireSlave(this.#options.proposer, 'recall');
  }

  #prepare(topic: string, message: SentMessage, sender: number): TimedMessage {
    const { deliveryTimestampMs = null, delayMs = 0 } = message;
    const { storeHost, clock, tables } = this.#options;
    const options = { storeHost: storeHost(), sender };
    if (deliveryTimestampMs === null) {
      const dueMs = delayMs > 0 ? Math.max(clock.wallMs(), tables.appliedAtMs) + delayMs : null;
      return { prepared: prepareSent(message, topic, options), dueMs, position: 0 };
    }
    const brokerProperties = [propertyName.TIMER_DELIVER_MS, String(deliveryTimestampMs)];
    const prepared = prepareStoredMessage(message, topic, { brokerProperties, ...options });
    const nowMs = clock.wallMs();
    const wallMs = tables.clock.corrections.toWallMs(nowMs);
    const dueMs = nowMs + deliveryDelayMs(message, deliveryTimestampMs, wallMs);
    // Compare with the log's clock, not the wall clock: the new entry may get the same timestamp as
    // the previous entry.
    return { prepared, dueMs: dueMs > tables.appliedAtMs ? dueMs : null, position: 0 };
  }

  /** Recalls a pending timer without a handle. @throws MqError see `Recalls.recall` */
  async cancel(timer: TimerName): Promise<void> {
    await this.#recalls.recall(timer);
    await requireSlave(this.#options.proposer, 'recall');
  }

  /**
   * Ends timers before their time, in one entry with the record that replaces each. A timer that has
   * ended or is ending is left out.
   * @returns the number of timers that were replaced
   */
  replace(
    timers: readonly TimerName[],
    replacement: (record: Buffer) => ProposedRecord,
  ): Promise<number> {
    return this.#recalls.replace(timers, replacement);
  }

  /** @throws MqError TOO_MANY_REQUESTS if `waiting` more timers exceed the limit or the user's share */
  checkCapacity(waiting: number, user: ShareUser): void {
    this.shares.userShares.check(user, waiting);
    const { tables, settings } = this.#options;
    const pending = tables.timers.pending + this.#putting;
    if (waiting === 0 || pending + waiting <= settings.maxTimers) return;
    this.probe.refused += waiting;
    throw new MqError(
      'TOO_MANY_REQUESTS',
      `${pending} delayed messages are pending in this broker group; the limit is ${settings.maxTimers} (setting maxTimers); try again later or raise the limit`,
    );
  }

  #sent(
    topic: string,
    { messageId }: SentMessage,
    { dueMs, result, position, isNew }: TimedPlace,
  ): SendOutcome {
    if (dueMs === null) return { offset: result!, recallHandle: '', position, isNew, error: null };
    const recallHandle =
      result === null ? '' : this.#recalls.handle(topic, { dueMs, timerId: result, messageId });
    return { offset: 0, recallHandle, position, isNew, error: null };
  }

  /** Schedules a check for due timers in a microtask. */
  #scheduleCheck(): void {
    if (!this.#options.leadership.serves || this.#armedForMs === -Infinity) return;
    this.#disarm();
    this.#armedForMs = -Infinity;
    const { term } = this.#options.leadership;
    queueMicrotask(() => {
      if (term.aborted) return;
      this.#armedForMs = Infinity;
      this.#fireDue();
    });
  }

  #fireDue(): void {
    const { clock } = this.#options;
    const nowMs = clock.wallMs();
    if (this.#options.isDiskCritical()) this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
    while (this.#mayFire()) {
      const timers = this.#claimBatch(nowMs);
      if (timers.length === 0) break;
      this.#fire(timers);
    }
    this.#load(nowMs);
    this.#arm();
  }

  #mayFire(): boolean {
    return (
      this.#options.leadership.serves &&
      this.#hasInFlightCapacity() &&
      this.#options.clock.monotonicMs() >= this.#retryAtMs
    );
  }

  #hasInFlightCapacity(): boolean {
    return this.#firing.size < IN_FLIGHT_COUNT_MAX && this.#firingBytes < IN_FLIGHT_BYTES_MAX;
  }

  #claimBatch(nowMs: GroupMs): readonly WaitingTimer[] {
    const timers: WaitingTimer[] = [];
    let sizeBytes = 0;
    while (timers.length < BATCH_COUNT_MAX && sizeBytes < BATCH_BYTES_MAX) {
      const timer = this.#window.claimDue(nowMs);
      if (timer === null) break;
      timers.push(timer);
      sizeBytes += timer.record.length;
    }
    return timers;
  }

  #fire(timers: readonly WaitingTimer[]): void {
    const { proposer, offsets, clock, queueSelector } = this.#options;
    const messages: FiredMessage[] = [];
    const dueTimesMs: GroupMs[] = [];
    for (const { dueMs, record } of timers) {
      const topic = this.#topicOf(record);
      if (topic === null) continue;
      messages.push({
        topic: topic.config.name,
        queueId: queueSelector.next(topic.config, null, storedChosenQueue(record)),
        record,
      });
      dueTimesMs.push(dueMs);
    }
    const dropped = timers.length - messages.length;
    const sizeBytes = timers.reduce((sum, { record }) => sum + record.length, 0);
    const batch: FiringBatch = { timers, sizeBytes, left: timers.length };
    for (const { id } of timers) {
      assert(!this.#firing.has(id), 'a timer is in at most one undecided entry');
      this.#firing.set(id, batch);
    }
    this.#firingBytes += sizeBytes;
    const { term } = this.#options.leadership;
    const outcome = {
      fired: (results: readonly unknown[]): void => {
        const nowMs = clock.wallMs();
        this.probe.dropped += dropped;
        for (let i = 0; i < results.length; i++) {
          if (typeof results[i] !== 'number') this.probe.dropped++;
          else
            countFired(this.probe, messages[i]!.topic, Math.max(0, nowMs - dueTimesMs[i]!), nowMs);
        }
      },
      early: (): void => {
        this.probe.early++;
        if (!term.aborted) this.#returnMessages(batch);
      },
      // With an unknown outcome, the timers stay claimed until the entry is applied or the term
      // ends.
      rejected: (reason: RejectReason): void => {
        if (term.aborted || reason === 'unknown') return;
        this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
        this.#returnMessages(batch);
      },
    };
    proposer.propose(new FireProposal(messages, timers, offsets, outcome));
  }

  /** Returns null if the message's topic was deleted, even if it was recreated since. */
  #topicOf(record: Buffer): TopicRow | null {
    const topic = this.#options.tables.topics.get(storedTopic(record));
    return topic?.epoch === storedQueueOffset(record) ? topic : null;
  }

  #returnMessages(batch: FiringBatch): void {
    for (const timer of batch.timers) {
      this.#firing.delete(timer.id);
      this.#window.release(timer);
    }
    this.#firingBytes -= batch.sizeBytes;
    this.#scheduleCheck();
  }

  #over(id: number): void {
    const timer = this.#window.over(id);
    const batch = this.#firing.get(id);
    if (batch === undefined) return;
    if (timer !== undefined) this.#byTopic?.over(timer);
    this.#firing.delete(id);
    if (--batch.left === 0) this.#firingBytes -= batch.sizeBytes;
  }

  #load(nowMs: GroupMs): void {
    const { logger, onFatal } = this.#options;
    if (this.#hasLoadFailed) return;
    const { term } = this.#options.leadership;
    const loaded = this.#window.cover(nowMs);
    if (loaded === null) return;
    this.probe.loads++;
    loaded.then(
      () => this.#scheduleCheck(),
      (error: unknown) => {
        if (term.aborted) return;
        // A retry would fail again. The replica gives up leadership, and reopens its data.
        this.#hasLoadFailed = true;
        logger.error({ error: errorText(error) }, 'failed to load delayed messages');
        if (!(error instanceof ReadFailure)) onFatal(error);
      },
    );
  }

  /** The group time of the next firing or load; Infinity if only an event can cause work. */
  #nextCheckMs(): GroupMs {
    const dueMs = this.#hasInFlightCapacity() ? this.#window.nextDueMs : Infinity;
    return Math.min(dueMs, this.#hasLoadFailed ? Infinity : this.#window.nextLoadMs);
  }

  #arm(): void {
    if (!this.#options.leadership.serves || this.#armedForMs === -Infinity) return;
    const { clock } = this.#options;
    const nextMs = this.#nextCheckMs();
    if (nextMs === Infinity) return;
    const retryMs = this.#retryAtMs - clock.monotonicMs();
    const waitMs = Math.max(nextMs - clock.wallMs(), 1, Math.min(retryMs, RETRY_MS));
    this.#disarm();
    this.#armedForMs = nextMs;
    this.#cancel = clock.setTimer(Math.min(Math.ceil(waitMs), SLEEP_MS_MAX), () => {
      this.#armedForMs = Infinity;
      this.#fireDue();
    });
  }

  #disarm(): void {
    this.#cancel();
    this.#armedForMs = Infinity;
  }
}

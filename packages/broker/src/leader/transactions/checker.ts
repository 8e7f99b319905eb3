import {
  eachInSteps,
  errorText,
  isMqError,
  Slicer,
  type CancelTimer,
  type Steps,
  type CancelSignal,
  type GroupMs,
} from '@raftmq/base';
import {
  encodeRecoverOrphanedTransaction,
  PARKED_TRANSACTIONS_TOPIC,
  PLAIN_READER,
  propertyName,
  encodeTransactionCheck,
  formatProperties,
  recordOfDelivery,
  ZLIB_READER,
  largeMessageLimits,
  type BodyReader,
} from '@raftmq/protocol';
import { READ_WRITE } from '../../messaging.js';
import { Alarm } from '../common/alarm.js';
import { halfKey, type HalfRow } from '../../state/tables/half-table.js';
import { type ProposedRecord, OpenProposals } from '../common/proposals.js';
import { copyAsFits } from '../dead-letters/failed-copies.js';
import { type Decisions } from './decisions.js';
import { type TransactionProbe } from './probe.js';
import {
  noProducers,
  type ProducerLink,
  type ReachableProducer,
  audienceOf,
  producerGroupOf,
} from './producers.js';
import { type TransactionSettings } from './settings.js';
import { BodyConverter, fitsFrame, readsAsStored } from '../common/body-converter.js';
import { type LeaderContext } from '../common/context.js';

export interface CheckerOptions extends Omit<LeaderContext, 'settings' | 'probe'> {
  readonly decisions: Decisions;
  readonly settings: TransactionSettings;
  readonly probe: TransactionProbe;
}

/** The limit on concurrent checks and parkings, so that a burst cannot fill the memory. */
const ACTIVE_MAX = 32;
/** A large message counts once more for each 2 MiB. */
const weightOf = (row: HalfRow): number => 1 + Math.floor(row.bodySizeBytes / (2 * 1024 * 1024));
/** The maximum number of checks recorded by one command. */
const COUNTED_MAX = 1_000;
/** The retry delay for transient conditions: no producer, a pending decision, a failed proposal. */
const RETRY_MS = 1_000;

/** A cached list of the producers that can check a topic's transactions. */
interface TopicProducers {
  list: readonly ReachableProducer[];
  foundAtMs: number;
  finding: Promise<void> | null;
  /** Half messages whose check is due while no producer is available. */
  waiting: HalfRow[];
  cancelRetry: CancelTimer | null;
}

/**
 * The transaction check: the leader asks producers about undecided half messages, each at its own
 * check time and one producer at a time.
 *
 * The first check goes to the client that sent the message, if it is connected; later checks go
 * round robin to all producers of the topic. Only checks that were written to a connection count.
 * After `transactionCheckMax` checks, the half message is parked for an operator.
 *
 * A pending row is in exactly one place: the alarm, the due list, in flight, waiting for a
 * producer, or waiting for its check to be recorded, which puts it back into the alarm. A row whose
 * parking has an unknown outcome is in none of them until the entry is applied or the term ends.
 */
export class TransactionChecker {
  /** Set once the client listener is open. */
  producers: ProducerLink = noProducers;
  readonly #options: CheckerOptions;
  readonly #alarm: Alarm<HalfRow>;
  readonly #bodies: BodyConverter;
  #due: HalfRow[] = [];
  #nextDue = 0;
  #active = 0;
  readonly #topics = new Map<string, TopicProducers>();
  #sent: { readonly row: HalfRow; readonly checksBefore: number }[] = [];
  #counting = false;
  /** Parkings in flight. Parking a row twice would create a second copy. */
  readonly #parking: OpenProposals<HalfRow, true>;
  #scheduling: Steps<void> | null = null;
  /** The rows that have changed since {@link start}, until it has scheduled all others. */
  #scheduled: Set<HalfRow> | null = null;
  /** Null while no row is due. */
  #slicer: Slicer | null = null;
  #isPaused = false;

  constructor(options: CheckerOptions) {
    this.#options = options;
    this.#bodies = new BodyConverter(options.clock, options.logger, options.probe);
    this.#parking = new OpenProposals(options.state);
    this.#alarm = new Alarm(options.clock, (row) => this.#isDue(row));
  }

  /** Called when leadership begins. Schedules a check for every open transaction. */
  start(): void {
    this.stop();
    void new Slicer(this.#options.clock).run((this.#scheduling = this.#scheduleAll()));
  }

  *#scheduleAll(): Steps<void> {
    const scheduled = (this.#scheduled = new Set());
    yield* eachInSteps(this.#options.tables.halves.rows(), (row) => {
      if (!scheduled.has(row)) this.#schedule(row);
    });
    this.#scheduled = null;
  }

  stop(): void {
    this.#scheduling?.return();
    this.#scheduled = null;
    this.#slicer = null;
    this.#active = 0;
    this.#alarm.stop();
    this.#due = [];
    this.#nextDue = 0;
    this.#sent = [];
    this.#counting = false;
    for (const topic of this.#topics.values()) topic.cancelRetry?.();
    this.#topics.clear();
  }

  /** Called by the state machine when a row was added, changed or removed. */
  changed(row: HalfRow): void {
    if (!this.#options.leadership.serves) return;
    this.#scheduled?.add(row);
    this.#schedule(row);
  }

  #schedule(row: HalfRow): void {
    if (row.removed || row.parked) return this.#alarm.clear(row);
    this.#setIn(row, row.nextCheckMs - this.#logTimeMs());
  }

  /** Row times use the log's clock, which pauses while the wall clock is behind it. */
  #logTimeMs(): GroupMs {
    const { clock, tables } = this.#options;
    return Math.max(clock.wallMs(), tables.appliedAtMs);
  }

  #setIn(row: HalfRow, delayMs: number): void {
    this.#alarm.set(row, this.#options.clock.monotonicMs() + Math.max(0, delayMs));
  }

  #isDue(row: HalfRow): void {
    this.#due.push(row);
    this.#pump();
  }

  #pump(): void {
    while (!this.#isPaused && this.#active < ACTIVE_MAX && this.#nextDue < this.#due.length) {
      // A check may need no I/O, so a backlog would otherwise block the event loop.
      this.#slicer ??= new Slicer(this.#options.clock);
      if (this.#slicer.isDue) return this.#pause(this.#slicer);
      const row = this.#due[this.#nextDue++]!;
      this.#active += weightOf(row);
      void this.#handle(row, this.#options.leadership.term);
    }
    if (this.#nextDue < this.#due.length) return;
    this.#due = [];
    this.#nextDue = 0;
    this.#slicer = null;
  }

  #pause(slicer: Slicer): void {
    this.#isPaused = true;
    void slicer.pause().then(() => {
      this.#isPaused = false;
      this.#pump();
    });
  }

  async #handle(row: HalfRow, term: CancelSignal): Promise<void> {
    try {
      await this.#checkOrPark(row, term);
    } catch (error) {
      if (term.aborted) return;
      if (!isMqError(error)) {
        const { topic, transactionId } = row;
        this.#options.logger.error(
          { topic, transactionId, error: errorText(error) },
          'transaction check failed',
        );
      }
      // A proposal with an unknown outcome may still be applied, so do not repeat it soon.
      const unknown = isMqError(error) && error.code === 'REQUEST_TIMEOUT';
      this.#again(row, unknown ? this.#options.settings.transactionCheckIntervalMs : RETRY_MS);
    }
    if (term.aborted) return;
    this.#active -= weightOf(row);
    this.#pump();
  }

  #again(row: HalfRow, delayMs: number): void {
    if (!this.#isOver(row) && row.heapIndex < 0) this.#setIn(row, delayMs);
  }

  #isOver(row: HalfRow): boolean {
    return row.removed || row.parked || this.#parking.get(row) !== undefined;
  }

  async #checkOrPark(row: HalfRow, term: CancelSignal): Promise<void> {
    const { settings, decisions, tables } = this.#options;
    if (this.#isOver(row)) return;
    if (decisions.runningFor(row)) return this.#again(row, RETRY_MS);
    const checksBefore = row.checks;
    if (checksBefore >= settings.transactionCheckMax) return this.#park(row, term);
    const topic = await this.#find(audienceOf(row));
    if (term.aborted || row.removed) return;
    if (topic.list.length === 0) return this.#wait(row, topic);
    const stored = await tables.cold.get(halfKey(row.number));
    if (stored === null) return;
    // Any producer may get the check, so the body has the form that all of them read.
    const isRemoting = producerGroupOf(row.clientId) !== null;
    const reader = isRemoting ? ZLIB_READER : grpcReader(stored);
    const message = readsAsStored(reader, stored)
      ? stored
      : await this.#bodies.convertOne(stored, reader);
    if (term.aborted || row.removed) return;
    const shown = this.#options.tables.clock.corrections.shownRecord(message);
    const command = this.#encodeCheck(row, shown, checksBefore + 1);
    while (topic.list.length > 0) {
      if (decisions.runningFor(row)) return this.#again(row, RETRY_MS);
      const producer = nextProducer(row, topic.list);
      const written = await this.producers.sendCheck(producer, command);
      if (term.aborted) return;
      if (written) return this.#count(row, checksBefore);
      topic.list = topic.list.filter((other) => other !== producer);
      if (row.removed) return;
    }
    this.#wait(row, topic);
  }

  /** @param times the number of this check. It is replicated, so a new leader continues it. */
  #encodeCheck(row: HalfRow, half: Buffer, times: number): Buffer {
    const { storeHost, brokerGroup } = this.#options;
    const added = {
      [propertyName.TRANSACTION_CHECK_TIMES]: String(times),
      [propertyName.REAL_TOPIC]: row.topic,
    };
    const record =
      recordOfDelivery(half, formatProperties(new Map(Object.entries(added)))) ??
      copyAsFits(half, { properties: { ...added, [propertyName.CHOSEN_QUEUE]: null } });
    if (producerGroupOf(row.clientId) !== null)
      return encodeTransactionCheck(record, {
        number: row.number,
        storeHost: storeHost(),
        brokerGroup,
      });
    const recoveryMs = row.recoveryMs === 0 ? null : row.recoveryMs;
    return encodeRecoverOrphanedTransaction(record, row.transactionId, recoveryMs);
  }

  /** Producers of a topic, looked up at most once a second. */
  async #find(name: string): Promise<TopicProducers> {
    const nowMs = this.#options.clock.monotonicMs();
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      topic = {
        list: [],
        foundAtMs: -Infinity,
        finding: null,
        waiting: [],
        cancelRetry: null,
      };
      this.#topics.set(name, topic);
    }
    if (nowMs - topic.foundAtMs < RETRY_MS) return topic;
    const entry = topic;
    entry.finding ??= this.producers
      .find(name)
      .then((list) => {
        entry.list = list;
        entry.foundAtMs = this.#options.clock.monotonicMs();
      })
      .finally(() => (entry.finding = null));
    await entry.finding;
    return entry;
  }

  /** Waits for a producer. All waiting rows of the topic are retried together after a second. */
  #wait(row: HalfRow, topic: TopicProducers): void {
    this.#options.probe.checksWithoutProducer++;
    topic.waiting.push(row);
    topic.cancelRetry ??= this.#options.clock.setTimer(RETRY_MS, () => {
      topic.cancelRetry = null;
      const rows = topic.waiting.filter((other) => !other.removed && !other.parked);
      topic.waiting = [];
      // One lookup serves all rows: they are all checked if it finds a producer, or all wait again.
      const first = rows[0];
      if (first === undefined) {
        this.#topics.delete(audienceOf(row));
        return;
      }
      void this.#retry(topic, first, rows.slice(1), this.#options.leadership.term);
    });
  }

  async #retry(
    topic: TopicProducers,
    first: HalfRow,
    others: readonly HalfRow[],
    term: CancelSignal,
  ): Promise<void> {
    await this.#find(audienceOf(first)).catch(() => undefined);
    if (term.aborted) return;
    if (topic.list.length === 0) {
      topic.waiting = topic.waiting.concat(others);
      return this.#wait(first, topic);
    }
    // A row that changed while it waited has become due a second time.
    for (const row of new Set([first].concat(others))) this.#due.push(row);
    this.#pump();
  }

  /** Records a sent check in the log. Checks are batched, with one command in flight at a time. */
  #count(row: HalfRow, checksBefore: number): void {
    this.#options.probe.checksSent++;
    this.#sent.push({ row, checksBefore });
    if (this.#counting) return;
    this.#counting = true;
    const { term } = this.#options.leadership;
    queueMicrotask(() => void this.#proposeCounts(term));
  }

  async #proposeCounts(term: CancelSignal): Promise<void> {
    const { proposer, settings } = this.#options;
    const nextCheckAfterMs = settings.transactionCheckIntervalMs;
    while (!term.aborted && this.#sent.length > 0) {
      const sent = this.#sent.splice(0, COUNTED_MAX);
      const checks = sent.map(({ row, checksBefore }) => ({ number: row.number, checksBefore }));
      try {
        await proposer.command({ kind: 'count-checks', nextCheckAfterMs, checks });
      } catch {
        // The checks may not have been recorded. Schedule the next checks regardless.
        if (term.aborted) return;
        for (const { row } of sent) this.#again(row, nextCheckAfterMs);
      }
    }
    if (!term.aborted) this.#counting = false;
  }

  /**
   * Parks a half message. One entry holds a copy for operators, the creation of the copy's topic if
   * it is missing, and the row's new state.
   */
  async #park(row: HalfRow, term: CancelSignal): Promise<void> {
    const { tables, proposer, probe, logger } = this.#options;
    const record = await tables.cold.get(halfKey(row.number));
    // A later term handles the row itself, and another leader may have parked it already.
    if (term.aborted || record === null || row.removed) return;
    const topic = {
      name: PARKED_TRANSACTIONS_TOPIC,
      type: 'MIXED',
      queues: 1,
      permission: READ_WRITE,
    } as const;
    const proposed = proposer.propose([
      { command: { kind: 'put-topic', ifMissing: true, topic } },
      this.#parkedCopy(record, row),
      { command: { kind: 'park-half', number: row.number } },
    ]);
    this.#parking.add([[row, true]], proposed);
    await proposed;
    probe.parked++;
    const { transactionId, checks } = row;
    logger.warn(
      { topic: row.topic, transactionId, checks },
      'transaction parked after its last check; see "raftmq transaction list --state parked"',
    );
  }

  #parkedCopy(record: Buffer, row: HalfRow): ProposedRecord {
    const copy = copyAsFits(record, {
      topic: PARKED_TRANSACTIONS_TOPIC,
      storeHost: this.#options.storeHost(),
      properties: {
        [propertyName.TRANSACTION_PREPARED]: null,
        [propertyName.REAL_TOPIC]: row.topic,
      },
    });
    return { copy, queueId: 0, transactionFlag: 0, preparedTransactionOffset: 0 };
  }
}

/**
 * Each transaction has its own position in the round robin. With a shared position, transactions
 * that are due together could each reach the same producer every time, even an unresponsive one.
 */
function nextProducer(row: HalfRow, producers: readonly ReachableProducer[]): ReachableProducer {
  const sender = producers.findIndex(({ clientId }) => clientId === row.clientId);
  const first = sender >= 0 ? sender : row.number;
  return producers[(first + row.checks) % producers.length]!;
}

/** Only an SDK that accepts large frames can have sent a large half message. */
function grpcReader(half: Buffer): BodyReader {
  if (fitsFrame(PLAIN_READER, half)) return PLAIN_READER;
  return { ...PLAIN_READER, frameBytesMax: largeMessageLimits.frameBytesMax };
}

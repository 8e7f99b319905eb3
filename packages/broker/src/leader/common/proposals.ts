import { isMqError, MqError, InFlightMap } from '@raftmq/base';
import {
  fifoQueueIndex,
  placeTransactionalMessage,
  storedTopic,
  writeStoredMessage,
  type PreparedMessage,
} from '@raftmq/protocol';
import { type Proposal, type RejectReason, type SealContext } from '@raftmq/raft';
import { type TopicConfig } from '../../messaging.js';
import { encodeCommand, type Command } from '../../state/commands/index.js';
import { topicAfter, type PutTopic } from '../../state/commands/topics.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type Tables } from '../../state/tables/tables.js';

/** What takes proposals: the Raft driver, or a test's stand-in. */
export interface Proposer {
  /** It calls {@link Proposal.storedByLeader}. */
  readonly acknowledgesEarly?: boolean;
  propose(proposal: Proposal): void;
}

/** The proposal is in the log, and the group did not agree in time: it may still happen. */
export class OutcomeUnknown extends MqError {
  /** Of its entry. */
  readonly index: number;

  constructor(index: number) {
    super(
      'REQUEST_TIMEOUT',
      'the group did not agree in time; the request may or may not have taken effect',
    );
    this.index = index;
  }
}

/**
 * The error of a refused proposal. HA_NOT_AVAILABLE says that it did not and will not happen, so that the caller may
 * try elsewhere; REQUEST_TIMEOUT that nobody knows.
 * @param sealedIndex of its entry
 */
export function rejectionError(reason: RejectReason, sealedIndex: number): MqError {
  switch (reason) {
    case 'overloaded':
      return new MqError(
        'TOO_MANY_REQUESTS',
        'too much is waiting to be written; slow down and try again',
      );
    case 'not-leader':
    case 'lost':
      return new MqError(
        'HA_NOT_AVAILABLE',
        'this replica does not lead its group any more; ask the new leader',
      );
    case 'no-quorum':
      return new MqError('HA_NOT_AVAILABLE', 'too few replicas of the group answer; try again');
    case 'stopped':
      return new MqError('HA_NOT_AVAILABLE', 'this replica is stopping; ask another one');
    case 'unknown':
      return new OutcomeUnknown(sealedIndex);
  }
}

/** Where a message belongs as far as is known when it is proposed; its topic may have other queues when it is sealed. */
interface ProposedPlace {
  readonly queueId: number;
  /** Left out: none. */
  readonly messageGroup?: string | null;
}

/** A message that was finished before, stored layout: it enters the log as it is, but for its place. */
interface ProposedCopy extends ProposedPlace {
  readonly copy: Buffer;
  /** Its transaction bits from now on. */
  readonly transactionFlag: number;
  readonly preparedTransactionOffset: number;
}

interface ProposedMessage extends ProposedPlace {
  readonly message: PreparedMessage;
}

/** One record of a {@link RecordsProposal}: a command, or a message for a queue. */
export type ProposedRecord = { readonly command: Command } | ProposedMessage | ProposedCopy;

interface EncodedCommand {
  readonly command: Command;
  readonly bytes: Buffer;
}

type EncodedRecord = EncodedCommand | ProposedMessage | ProposedCopy;

/** Commands, and the odd message among them, that enter the log together. Gives one result per record. */
export class RecordsProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  readonly #records: readonly EncodedRecord[];
  readonly #offsets: NextOffsets;
  readonly #resolve: (results: readonly unknown[]) => void;
  readonly #reject: (error: MqError) => void;
  #sealedIndex = 0;
  /** Present only when someone asked for it: the driver keeps nothing for others. */
  readonly committedLate?: (results: readonly unknown[], from: number) => void;

  constructor(
    records: readonly ProposedRecord[],
    offsets: NextOffsets,
    resolve: (results: readonly unknown[]) => void,
    reject: (error: MqError) => void,
    late?: (results: readonly unknown[]) => void,
  ) {
    this.#records = records.map((record) =>
      'command' in record
        ? { command: record.command, bytes: encodeCommand(record.command) }
        : record,
    );
    this.recordCount = records.length;
    this.sizeBytes = this.#records.reduce((sum, record) => sum + recordSize(record), 0);
    this.#offsets = offsets;
    this.#resolve = resolve;
    this.#reject = reject;
    if (late !== undefined) {
      this.committedLate = (all, from) => late(all.slice(from, from + records.length));
    }
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    this.#sealedIndex = context.index;
    for (const record of this.#records) {
      if ('command' in record) {
        this.#sealed(record.command);
        at += record.bytes.copy(frame, at);
        continue;
      }
      const topic = 'message' in record ? record.message.topic : storedTopic(record.copy);
      const queueId = this.#offsets.queueOf(topic, record.queueId, record.messageGroup ?? null);
      const queueOffset = this.#offsets.take(topic, queueId, 1);
      const { storeTimestampMs } = context;
      const physicalOffset = context.position + at;
      const placement = { queueId, queueOffset, physicalOffset, storeTimestampMs };
      if ('message' in record) {
        at = writeStoredMessage(frame, at, record.message, placement);
        continue;
      }
      const { transactionFlag, preparedTransactionOffset } = record;
      const transition = { ...placement, transactionFlag, preparedTransactionOffset };
      at = placeTransactionalMessage(record.copy, frame, at, transition);
    }
    return at;
  }

  committed(results: readonly unknown[], from: number): void {
    this.#resolve(results.slice(from, from + this.recordCount));
  }

  rejected(reason: RejectReason): void {
    this.#reject(rejectionError(reason, this.#sealedIndex));
  }

  #sealed(command: Command): void {
    if (command.kind === 'put-topic') this.#offsets.topicPut(command);
    if (command.kind === 'delete-topic') this.#offsets.topicDeleted(command.name);
  }
}

function recordSize(record: EncodedRecord): number {
  if ('command' in record) return record.bytes.length;
  return 'message' in record ? record.message.sizeBytes : record.copy.length;
}

/** Proposes records; resolves with one result per record once they are applied. */
export class RecordsProposer {
  readonly #proposer: Proposer;
  readonly #offsets: NextOffsets;

  constructor(proposer: Proposer, offsets: NextOffsets) {
    this.#proposer = proposer;
    this.#offsets = offsets;
  }

  /**
   * @param late called with the results when they come after the promise was rejected with REQUEST_TIMEOUT
   * @throws MqError see {@link rejectionError}
   */
  propose(
    records: readonly ProposedRecord[],
    late?: (results: readonly unknown[]) => void,
  ): Promise<readonly unknown[]> {
    return new Promise((resolve, reject) => {
      this.#proposer.propose(new RecordsProposal(records, this.#offsets, resolve, reject, late));
    });
  }

  /** One command; an error that apply gave it is thrown. */
  async command(command: Command): Promise<unknown> {
    const [result] = await this.propose([{ command }]);
    if (isMqError(result)) throw result;
    return result;
  }
}

/** A topic as far as this leader has sealed. */
interface SealedTopic {
  /** Next offset by queue id; a hole = not asked for yet. */
  readonly next: (number | undefined)[];
  /** Not there, or made anew: queues begin at 0, whatever the tables still say. */
  readonly fresh: boolean;
  /** null = not there. */
  config: TopicConfig | null;
  /** Deletions that are sealed and not applied. */
  deletions: number;
  /** It has other queues than before: a message that was on its way meanwhile may belong into another one now. */
  moved: boolean;
}

/**
 * The queue offsets that sealed messages get: on the leader, ahead of the applied tables by what is sealed and not yet
 * applied. It follows the log's order, changes of topics included, so that apply finds exactly the offset it expects.
 */
export class NextOffsets {
  readonly #tables: Tables;
  readonly #topics = new Map<string, SealedTopic>();

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /** A new term: everything committed is applied and nothing of ours is sealed, so the tables are right. */
  reset(): void {
    this.#topics.clear();
  }

  /**
   * The queue of messages being sealed, which were proposed for `queueId`: the topic may have other queues since.
   * @param messageGroup null = none
   */
  queueOf(name: string, queueId: number, messageGroup: string | null): number {
    const { config, moved } = this.#topic(name);
    if (config === null) return queueId;
    if (moved && messageGroup !== null) return fifoQueueIndex(messageGroup, config.queues);
    return Math.min(queueId, config.queues - 1);
  }

  /** Takes `count` offsets of a queue, see {@link queueOf}, for messages being sealed; returns the first. */
  take(name: string, queueId: number, count: number): number {
    const { next, fresh, config } = this.#topic(name);
    // Dropped when it is applied.
    if (config === null) return 0;
    const applied = (): number => this.#tables.topics.get(name)?.queues[queueId]?.endOffset ?? 0;
    const first = next[queueId] ?? (fresh ? 0 : applied());
    next[queueId] = first + count;
    return first;
  }

  /** A put-topic command was sealed. */
  topicPut(command: Pick<PutTopic, 'topic' | 'ifMissing' | 'mayShrink'>): void {
    const { name } = command.topic;
    const topic = this.#topic(name);
    if (topic.config === null) {
      const { deletions } = topic;
      const moved = deletions > 0;
      this.#topics.set(name, { next: [], fresh: true, config: command.topic, deletions, moved });
      return;
    }
    const config = topicAfter(topic.config, command);
    if (isMqError(config)) return;
    topic.moved ||= config.queues !== topic.config.queues;
    topic.config = config;
  }

  /** A delete-topic command was sealed. */
  topicDeleted(name: string): void {
    const deletions = this.#topic(name).deletions + 1;
    this.#topics.set(name, { next: [], fresh: true, config: null, deletions, moved: false });
  }

  /** A topic was deleted, as far as is applied. When nothing of it comes behind that, the tables say all there is to know. */
  forgetTopic(name: string): void {
    const topic = this.#topics.get(name);
    if (topic === undefined) return;
    topic.deletions--;
    if (topic.deletions === 0 && topic.config === null) this.#topics.delete(name);
  }

  #topic(name: string): SealedTopic {
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      const config = this.#tables.topics.get(name)?.config ?? null;
      topic = { next: [], fresh: config === null, config, deletions: 0, moved: false };
      this.#topics.set(name, topic);
    }
    return topic;
  }
}

/** How far the log of this replica is decided, and in which term. */
export type LogProgress = Pick<BrokerStateMachine, 'appliedIndex'> & {
  readonly role: { readonly term: number };
};

/** What one proposal is about. */
type Subjects<K, V> = readonly (readonly [key: K, value: V])[];

/**
 * What this leader has proposed and does not know the end of, by what it is about: whoever wants the same joins it, or waits,
 * instead of proposing it beside. A proposal that was answered "unknown" may still happen. It is decided when its entry is
 * applied, as the log of a leader is that of the group; or with the term: what an earlier one had under way is applied before
 * the next one serves, or never will be.
 */
export class OpenProposals<K, V> {
  readonly #log: LogProgress;
  readonly #open = new InFlightMap<K, V>();
  #unknown: { readonly subjects: Subjects<K, V>; readonly index: number }[] = [];
  #term = 0;

  constructor(log: LogProgress) {
    this.#log = log;
  }

  get size(): number {
    this.#settle();
    return this.#open.size;
  }

  /** Whoever read something before proposing compares: in another term the same may be under way without him. */
  get term(): number {
    return this.#log.role.term;
  }

  get(key: K): V | undefined {
    this.#settle();
    return this.#open.get(key);
  }

  /** Whether those who waited for it were told that nobody knows. */
  isUnknown(key: K): boolean {
    const value = this.get(key);
    if (value === undefined) return false;
    return this.#unknown.some(({ subjects }) =>
      subjects.some((subject) => subject[0] === key && subject[1] === value),
    );
  }

  /** @param outcome settles when the proposal does */
  add(subjects: Subjects<K, V>, outcome: Promise<unknown>): void {
    this.#settle();
    for (const [key, value] of subjects) this.#open.set(key, value);
    const { term } = this;
    const ended = (error: unknown): void => {
      // In a later term the same keys may stand for something else.
      if (term !== this.term) return;
      if (error instanceof OutcomeUnknown) this.#unknown.push({ subjects, index: error.index });
      else this.#forget(subjects);
    };
    outcome.then(ended, ended);
  }

  #forget(subjects: Subjects<K, V>): void {
    for (const [key, value] of subjects) if (this.#open.get(key) === value) this.#open.delete(key);
  }

  #settle(): void {
    const { term } = this.#log.role;
    if (term !== this.#term) {
      this.#term = term;
      this.#open.clear();
      this.#unknown = [];
    } else if (this.#unknown.length > 0) {
      const { appliedIndex } = this.#log;
      this.#unknown = this.#unknown.filter(({ subjects, index }) => {
        if (index > appliedIndex) return true;
        this.#forget(subjects);
        return false;
      });
    }
  }
}

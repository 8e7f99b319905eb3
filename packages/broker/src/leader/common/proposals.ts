/*
 * Building blocks for writing to the Raft log, shared by all leader services: proposals, the
 * assignment of queue offsets, and the tracking of in-flight proposals.
 *
 * Invariants: queue offsets are assigned when an entry is sealed, in log order, so apply finds
 * exactly the offsets it expects. HA_NOT_AVAILABLE means that a proposal will never take effect;
 * REQUEST_TIMEOUT means that its outcome is unknown.
 */

import { isMqError, MqError, InFlightMap } from '@raftmq/base';
import {
  fifoQueueId,
  placeTransactionalMessage,
  sealStoredMessage,
  storedSizeBytes,
  storedTopic,
  writeStoredMessage,
  type PreparedMessage,
} from '@raftmq/protocol';
import {
  type Proposal,
  type RejectReason,
  type SealContext,
  type SlaveOutcome,
} from '@raftmq/raft';
import { type TopicConfig } from '../../messaging.js';
import { commandRefusal, encodeCommand, type Command } from '../../state/commands/index.js';
import { topicAfter, type PutTopic } from '../../state/commands/topics.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { addCount } from './counts.js';

/** Accepts proposals: the Raft driver, or a test double. */
export interface Proposer {
  /** Whether the proposer calls {@link Proposal.storedByLeader} (asynchronous replication). */
  readonly acknowledgesEarly?: boolean;
  /** See `RaftDriver.isTransferring`. */
  readonly isTransferring?: boolean;
  propose(proposal: Proposal): void;
  /** See `RaftDriver.extend`. */
  extend?(proposal: Proposal, moreBytes: number, moreRecords: number): boolean;
  /** See `RaftDriver.awaitSlave`. */
  awaitSlave?(): Promise<SlaveOutcome> | null;
  /** See `RaftDriver.lacksReplicas`. */
  readonly lacksReplicas?: boolean;
}

/** The proposal is in the leader's log but was not committed in time. It may still commit. */
export class OutcomeUnknown extends MqError {
  /** The log index of the proposal's entry. */
  readonly index: number;

  constructor(index: number) {
    super(
      'REQUEST_TIMEOUT',
      'the broker group did not commit the request in time; the request may or may not have taken effect',
    );
    this.index = index;
  }
}

/**
 * The error for a rejected proposal. HA_NOT_AVAILABLE means that it did not and will not take
 * effect, so the caller may retry elsewhere. REQUEST_TIMEOUT means that the outcome is unknown.
 * @param sealedIndex the log index of the proposal's entry
 */
export function rejectionError(reason: RejectReason, sealedIndex: number): MqError {
  switch (reason) {
    case 'overloaded':
      return new MqError(
        'TOO_MANY_REQUESTS',
        'too many writes are pending; reduce the request rate and try again',
        { isTransient: true },
      );
    case 'not-leader':
    case 'lost':
      return new MqError(
        'HA_NOT_AVAILABLE',
        'this replica is no longer the leader of its broker group; send the request to the new leader',
      );
    case 'no-quorum':
      return new MqError(
        'HA_NOT_AVAILABLE',
        'no quorum: too few replicas of the broker group are responding; try again',
      );
    case 'stopped':
      return new MqError(
        'HA_NOT_AVAILABLE',
        'this replica is stopping; send the request to another replica',
      );
    case 'unknown':
      return new OutcomeUnknown(sealedIndex);
  }
}

/** A message's queue at proposal time. The queue count may change before the entry is sealed. */
interface ProposedPlace {
  readonly queueId: number;
  /** Absent or null if the message has no message group. */
  readonly messageGroup?: string | null;
}

/** An already encoded message. It is copied into the log with a new placement. */
interface ProposedCopy extends ProposedPlace {
  readonly copy: Buffer;
  /** The transaction bits of the copy's system flag. */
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

/** Commands and messages that are written to the log atomically, with one result per record. */
export class RecordsProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  readonly #records: readonly EncodedRecord[];
  readonly #offsets: NextOffsets;
  readonly #resolve: (results: readonly unknown[]) => void;
  readonly #reject: (error: MqError) => void;
  #sealedIndex = 0;
  /** Set only on request, so that the driver does not retain other timed-out proposals. */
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
      if ('message' in record) writeStoredMessage(frame, at, record.message, placement);
      else {
        const { transactionFlag, preparedTransactionOffset } = record;
        const transition = { ...placement, transactionFlag, preparedTransactionOffset };
        placeTransactionalMessage(record.copy, frame, at, transition);
      }
      at = this.#offsets.seal(frame, at);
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
    if (command.kind === 'delete-topic')
      this.#offsets.topicDeleted(command.name, this.#sealedIndex);
  }
}

function recordSize(record: EncodedRecord): number {
  if ('command' in record) return record.bytes.length;
  return 'message' in record ? record.message.sizeBytes : record.copy.length;
}

/** What a {@link RecordsProposer} calls around the proposal of a command. */
interface CommandHooks {
  /** Called before records with a command are proposed. What it proposes precedes them. */
  beforeCommand(): void;
  /** Called for each command once it is proposed. */
  afterCommand(command: Command, outcome: Promise<unknown>): void;
}

/** Proposes records; resolves with one result per record once they are applied. */
export class RecordsProposer {
  /** The number of undecided put-topic commands, by topic. */
  readonly #puts = new Map<string, number>();
  readonly #proposer: Proposer;
  readonly #offsets: NextOffsets;
  readonly #tables: Tables;
  readonly #hooks: CommandHooks | undefined;

  constructor(proposer: Proposer, offsets: NextOffsets, tables: Tables, hooks?: CommandHooks) {
    this.#hooks = hooks;
    this.#tables = tables;
    this.#proposer = proposer;
    this.#offsets = offsets;
  }

  /**
   * @param late called with the results if the entry commits after the promise was rejected with
   *   REQUEST_TIMEOUT
   * @throws MqError see {@link rejectionError}; PRECONDITION_FAILED if a command needs a newer
   *   format version
   */
  propose(
    records: readonly ProposedRecord[],
    late?: (results: readonly unknown[]) => void,
  ): Promise<readonly unknown[]> {
    for (const record of records) {
      const refusal = 'command' in record ? commandRefusal(this.#tables, record.command) : null;
      if (refusal !== null) return Promise.reject(refusal);
    }
    if (records.some((record) => 'command' in record)) this.#hooks?.beforeCommand();
    const outcome = new Promise<readonly unknown[]>((resolve, reject) => {
      this.#proposer.propose(new RecordsProposal(records, this.#offsets, resolve, reject, late));
    });
    for (const record of records) {
      if (!('command' in record)) continue;
      if (record.command.kind === 'put-topic') this.#notePut(record.command.topic.name, outcome);
      this.#hooks?.afterCommand(record.command, outcome);
    }
    return outcome;
  }

  /** Whether a new proposal would wait for the end of a leadership transfer. */
  get isTransferring(): boolean {
    return this.#proposer.isTransferring === true;
  }

  /** Whether a topic that the tables lack may exist by the time a new proposal is applied. */
  isCreating(topic: string): boolean {
    return this.#puts.has(topic) || this.#offsets.isSealed(topic);
  }

  #notePut(topic: string, outcome: Promise<unknown>): void {
    addCount(this.#puts, topic, 1);
    const end = (): void => addCount(this.#puts, topic, -1);
    outcome.then(end, end);
  }

  /** Proposes one command. Throws if applying it resulted in an error. */
  async command(command: Command): Promise<unknown> {
    const [result] = await this.propose([{ command }]);
    if (isMqError(result)) throw result;
    return result;
  }
}

/** A topic's state after all entries that this leader has sealed. */
interface SealedTopic {
  /** The next offset by queue id; undefined for queues that have not been used yet. */
  readonly next: (number | undefined)[];
  /**
   * Whether the topic is missing or new, so that its queues start at 0 regardless of the tables.
   */
  readonly fresh: boolean;
  /** null if the topic does not exist. */
  config: TopicConfig | null;
  /** Deletions that are sealed and not applied. */
  deletions: number;
  /** The index of the last entry with a deletion; 0 without one. */
  readonly deletedAtIndex: number;
  /** Whether the queue count changed, so that in-flight messages may need another queue. */
  moved: boolean;
}

/**
 * Assigns queue offsets to messages when the leader seals an entry. It is ahead of the tables by
 * the entries that are sealed but not yet applied. It follows the log order, including topic
 * changes, so apply finds exactly the offsets it expects.
 */
export class NextOffsets {
  readonly #tables: Tables;
  /** Only topics that exist, or whose creation or deletion is sealed and not applied. */
  readonly #topics = new Map<string, SealedTopic>();

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /** The number of topics that have an entry. */
  get topicCount(): number {
    return this.#topics.size;
  }

  /** Called in a new term, when nothing is sealed but unapplied and the tables are current. */
  reset(): void {
    this.#topics.clear();
  }

  /**
   * The final queue of messages that were proposed for `queueId`. The topic's queue count may have
   * changed since the proposal.
   */
  queueOf(name: string, queueId: number, messageGroup: string | null): number {
    const { config, moved } = this.#topic(name);
    if (config === null) return queueId;
    if (moved && messageGroup !== null) return fifoQueueId(messageGroup, config.queues);
    return Math.min(queueId, config.queues - 1);
  }

  /** Reserves `count` offsets of a queue (see {@link queueOf}) and returns the first. */
  take(name: string, queueId: number, count: number): number {
    const { next, fresh, config } = this.#topic(name);
    // The topic does not exist, so apply will drop the messages.
    if (config === null) return 0;
    const applied = (): number => this.#tables.topics.get(name)?.queues[queueId]?.endOffset ?? 0;
    const first = next[queueId] ?? (fresh ? 0 : applied());
    next[queueId] = first + count;
    return first;
  }

  /**
   * Completes the placed message at `frame[at]` with its record checksum.
   * @returns the offset after the message
   */
  seal(frame: Buffer, at: number): number {
    sealStoredMessage(frame, at);
    return at + storedSizeBytes(frame, at);
  }

  /** Whether messages that are sealed now reach this very topic, and it has `queues` queues. */
  isUnchanged(row: TopicRow, queues: number): boolean {
    const { name } = row.config;
    if (this.#tables.topics.get(name) !== row) return false;
    const { config, deletedAtIndex } = this.#topic(name);
    return deletedAtIndex <= row.epoch && config?.queues === queues;
  }

  /** Whether a sealed command or message has found or created the topic, and none has deleted it. */
  isSealed(name: string): boolean {
    return (this.#topics.get(name)?.config ?? null) !== null;
  }

  /** A put-topic command was sealed. */
  topicPut(command: Pick<PutTopic, 'topic' | 'ifMissing' | 'mayShrink'>): void {
    const { name } = command.topic;
    const topic = this.#topic(name);
    if (topic.config === null) {
      const moved = topic.deletions > 0;
      this.#topics.set(name, { ...topic, next: [], fresh: true, config: command.topic, moved });
      return;
    }
    const config = topicAfter(topic.config, command);
    if (isMqError(config)) return;
    topic.moved ||= config.queues !== topic.config.queues;
    topic.config = config;
  }

  /** A delete-topic command was sealed. */
  topicDeleted(name: string, index: number): void {
    const topic = this.#topic(name);
    // Apply will find no topic either, so no call of `forgetTopic` would follow.
    if (topic.config === null) return;
    const deletions = topic.deletions + 1;
    const absent = { next: [], fresh: true, config: null, moved: false };
    this.#topics.set(name, { ...absent, deletions, deletedAtIndex: index });
  }

  /** Called when a topic deletion is applied. Drops the entry unless later changes are sealed. */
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
      const fresh = config === null;
      topic = { next: [], fresh, config, deletions: 0, deletedAtIndex: 0, moved: false };
      if (config !== null) this.#topics.set(name, topic);
    }
    return topic;
  }
}

/** This replica's applied index and current term. */
export type LogProgress = Pick<BrokerStateMachine, 'appliedIndex'> & {
  readonly role: { readonly term: number };
};

/** The keys that one proposal affects, each with a value. */
type Subjects<K, V> = readonly (readonly [key: K, value: V])[];

/**
 * This leader's undecided proposals, by key. A request for the same key joins or waits for the
 * existing proposal instead of proposing a duplicate.
 *
 * A proposal with an unknown outcome may still commit. It stays here until its entry is applied or
 * the term changes: the proposals of an earlier term are applied before the next leader serves
 * clients, or never.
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

  /**
   * Callers that await before proposing compare this value: a new term tracks its proposals
   * separately, so the same request may be in flight again.
   */
  get term(): number {
    return this.#log.role.term;
  }

  get(key: K): V | undefined {
    this.#settle();
    return this.#open.get(key);
  }

  /** Whether the key's proposal timed out with an unknown outcome. */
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
      // In a later term, the same keys may belong to other proposals.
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

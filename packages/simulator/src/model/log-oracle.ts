/*
 * Reference models (test oracles) of the broker's behavior: queues, leases, FIFO order, timers,
 * transactions, lite topics and lanes.
 *
 * The models are written from the documented behavior, and favor simplicity over speed. Their input
 * is the committed log. Used by the simulator and by the model-based tests in test/model.
 */
import { isMqError } from '@raftmq/base';
import {
  decodeCommand,
  isCommandMagic,
  type ChangeInvisibleResult,
  type Command,
  type DeliveryGrant,
  type DeliveryName,
  type DeliveryOutcome,
} from '@raftmq/broker/internal';
import {
  decodeStoredMessage,
  isGroupTopic,
  isStoredMessage,
  type StoredMessage,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { type LoggedMessage } from './logged-message.js';
import { TimerLedger, type LedgerEntry, type Violate } from './timer-ledger.js';
import { LaneLedger } from './lane-ledger.js';
import { LiteLedger } from './lite-ledger.js';
import { TransactionLedger } from './transaction-ledger.js';
import { newDeliveryModel, type DeliveryModel, type DeliveryStart } from './delivery-model.js';

interface OracleOptions {
  /** Reports a violation. Does not return. */
  readonly violate: Violate;
  /** What a group's filter lets through. */
  readonly wants: (group: string, message: LoggedMessage) => boolean;
  /** Called when a message is redelivered although its lease should have been renewed. */
  readonly renewalMissed?: (group: string, message: LoggedMessage) => void;
  /** Called before a command sets a group's offset in a queue, or (with 0) deletes it. */
  readonly moving?: (name: DeliveryName, offset: number, cause: Command['kind']) => void;
  /** Called after an operator's reset. A consumer that moves its own offset back is not one. */
  readonly wasReset?: (name: DeliveryName) => void;
  readonly groupDeleted?: (group: string) => void;
}

interface TopicModel {
  readonly epoch: number;
  readonly lite: boolean;
  /** Queues that the topic has; those with messages are in `queues`. */
  queueCount: number;
  /** The entry that last changed `queueCount`. */
  resizedAt: number;
  readonly queues: LoggedMessage[][];
}

interface GroupModel {
  readonly epoch: number;
  readonly fifo: boolean;
  /** The group skips the messages that a topic has when the group first reads it. */
  readonly startsAtLast: boolean;
  maxAttempts: number;
  /** Consumption is disabled. */
  paused: boolean;
  /** By `<topic>/<queue id>`, of a lite topic by `<topic>/<its id>`. */
  readonly deliveries: Map<string, DeliveryModel>;
}

type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

/**
 * Replays the committed log with simple reference models to derive where each message is stored,
 * which consumer holds it, and what is consumed. Checks every result of the state machine against
 * these models, and tells other checkers what clients may have seen.
 */
export class LogOracle {
  readonly topics = new Map<string, TopicModel>();
  readonly groups = new Map<string, GroupModel>();
  /** The entries that deleted a topic or a group. */
  readonly deletions: {
    readonly kind: 'topic' | 'group';
    readonly name: string;
    readonly index: number;
  }[] = [];
  timers: TimerLedger;
  transactions: TransactionLedger;
  lites: LiteLedger;
  lanes: LaneLedger;
  #options: OracleOptions;
  /** Messages of the entry that is being read, so far. */
  #inEntry: LoggedMessage[] = [];
  /** Those that directly follow the creation of a topic; null after any other command. */
  #afterCreation: LoggedMessage[] | null = null;
  /** Every place of a message id, in the order of the log. */
  readonly #places = new Map<string, LoggedMessage[]>();
  /** The number of granted deliveries that no consumer has received yet. */
  readonly #grants = new Map<string, number>();
  /** By group, topic and queue: every wanted message below is consumed. */
  readonly #consumed = new Map<string, number>();
  /** By group, topic and queue: the index of the last reset. */
  readonly #resetIndexes = new Map<string, number>();
  /** During {@link rewind}: the known messages by position, which other checkers refer to. */
  readonly #replayed = new Map<number, LoggedMessage>();
  /** The entry that trimmed a message, or deleted its topic. */
  readonly #deletedAt = new Map<LoggedMessage, number>();
  #lastIndex = 0;

  constructor(options: OracleOptions) {
    this.#options = options;
    this.timers = new TimerLedger(options.violate);
    this.transactions = new TransactionLedger(options.violate);
    this.lites = new LiteLedger(options.violate);
    this.lanes = new LaneLedger(this, options.violate);
  }

  /** Forgets the end of the log. `kept` has the arguments of {@link entry} for the rest. */
  rewind(kept: readonly Parameters<LogOracle['entry']>[]): void {
    const options = this.#options;
    const { violate, wants } = options;
    for (const one of [...this.#places.values()].flat()) this.#replayed.set(one.position, one);
    for (const map of [this.topics, this.groups, this.#places, this.#deletedAt]) map.clear();
    for (const map of [this.#grants, this.#consumed, this.#resetIndexes]) map.clear();
    this.deletions.length = this.#lastIndex = 0;
    this.timers = new TimerLedger(violate);
    this.transactions = new TransactionLedger(violate);
    this.lites = new LiteLedger(violate);
    this.lanes = new LaneLedger(this, violate);
    this.#options = { violate, wants };
    for (const one of kept) this.entry(...one);
    this.#options = options;
    this.#replayed.clear();
  }

  /** All copies of a message in log order, including those in deleted topics. */
  places(messageId: string): readonly LoggedMessage[] {
    return this.#places.get(messageId) ?? [];
  }

  /** The copy at a place: in the topic as it is now, else in one of its name before. */
  placeOf(
    messageId: string,
    topic: string,
    queueId: number | null,
    queueOffset: number,
  ): LoggedMessage | null {
    const at = (place: LoggedMessage): boolean =>
      place.topic === topic &&
      place.queueOffset === queueOffset &&
      (queueId === null || place.queueId === queueId);
    return this.places(messageId).findLast(at) ?? null;
  }

  message(topic: string, queueId: number, queueOffset: number): LoggedMessage | null {
    return this.topics.get(topic)?.queues[queueId]?.[queueOffset] ?? null;
  }

  /** The entry that trimmed the message or deleted its topic; Infinity while it is live. */
  deletedAt(message: LoggedMessage): number {
    return this.#deletedAt.get(message) ?? Infinity;
  }

  /** The queues that deliveries know: those of the topic, or its lite topics. */
  deliveryQueues(topic: string): readonly number[] {
    const model = this.topics.get(topic);
    if (model?.lite === true) return [...this.lites.topics(topic)].map(({ id }) => id);
    return [...(model?.queues.keys() ?? [])];
  }

  /** The one of {@link deliveryQueues} that a message belongs to. */
  deliveryQueueOf(message: LoggedMessage): number {
    const { topic, liteTopic, queueId } = message;
    if (liteTopic === null) return queueId;
    return this.lites.byName(topic, liteTopic)?.id ?? queueId;
  }

  /** The offset after the last message of one of {@link deliveryQueues}. */
  endOf(topic: string, queueId: number): number {
    const lite = this.lites.byId(topic, queueId);
    if (lite !== null) return (lite.messages.at(-1)?.queueOffset ?? -1) + 1;
    return this.topics.get(topic)?.queues[queueId]?.length ?? 0;
  }

  delivery(group: string, topic: string, queueId: number): DeliveryModel | null {
    return this.groups.get(group)?.deliveries.get(`${topic}/${queueId}`) ?? null;
  }

  /** The index of the entry that created or last reset the group; Infinity = no such group. */
  placedAt({ group, topic, queueId }: DeliveryName): number {
    const placed = this.delivery(group, topic, queueId)?.epoch ?? 0;
    return Math.max(placed, this.groups.get(group)?.epoch ?? Infinity);
  }

  /** Last entry looked at. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The first message of a queue that matches the group's filter and is unconsumed, or null. */
  unconsumed(group: string, topic: string, queueId: number): LoggedMessage | null {
    const key = `${group}/${topic}/${queueId}`;
    const model = this.delivery(group, topic, queueId);
    const end = this.endOf(topic, queueId);
    let offset = this.#consumed.get(key) ?? 0;
    for (; offset < end; offset++)
      if (this.#wants(group, topic, queueId, offset) && model?.isConsumed(offset) !== true) break;
    this.#consumed.set(key, offset);
    return offset < end ? this.#deliverable(topic, queueId, offset) : null;
  }

  /** Whether the log has a first delivery of the message to the group. */
  wasGranted(group: string, message: LoggedMessage): boolean {
    return this.#grants.has(grantKey(group, message, 1));
  }

  /** A consumer was given this delivery: it must be in the log, and be given once. */
  delivered(group: string, message: LoggedMessage, attempt: number): boolean {
    const key = grantKey(group, message, attempt);
    const left = this.#grants.get(key) ?? 0;
    if (left > 0) this.#grants.set(key, left - 1);
    return left > 0;
  }

  /** The next committed entry, with the result of each of its records. */
  entry(entry: Entry, results: readonly unknown[]): void {
    if (entry.index !== this.#lastIndex + 1)
      this.#violate('log-order', `entry ${entry.index} follows ${this.#lastIndex}`);
    this.#lastIndex = entry.index;
    if (entry.type !== entryType.records) return;
    const { frame } = entry;
    this.#inEntry = [];
    this.#afterCreation = null;
    let at = ENTRY_HEADER_SIZE_BYTES;
    for (let i = 0; i < entry.recordCount; i++) {
      const sizeBytes = frame.readUInt32BE(at);
      if (isStoredMessage(frame, at)) {
        this.#stored(entry, decodeStoredMessage(frame.subarray(at, at + sizeBytes)), results[i]);
      } else if (isCommandMagic(frame.readUInt32BE(at + 4))) {
        const command = decodeCommand(frame, at, sizeBytes);
        this.#command(entry, command, results[i]);
        this.#afterCreation = command.kind === 'put-topic' ? [] : null;
      }
      at += sizeBytes;
    }
  }

  #stored(entry: Entry, message: StoredMessage, result: unknown): void {
    const topic = this.topics.get(message.topic);
    if (topic === undefined || message.queueId >= topic.queueCount) {
      if (!isMqError(result))
        this.#violate('stored-nowhere', `message ${message.messageId} has no queue and no error`);
      return;
    }
    const queue = (topic.queues[message.queueId] ??= []);
    if (message.queueOffset !== queue.length || result !== queue.length) {
      this.#violate(
        'offset-continuity',
        `entry ${entry.index} stores ${message.messageId} at offset ${message.queueOffset} of ` +
          `${message.topic}/${message.queueId} (applied: ${String(result)}), which ends at ${queue.length}`,
      );
    }
    const logged: LoggedMessage = this.#replayed.get(message.physicalOffset) ?? {
      messageId: message.messageId,
      topic: message.topic,
      queueId: message.queueId,
      queueOffset: message.queueOffset,
      tag: message.tag,
      messageGroup: message.messageGroup,
      liteTopic: topic.lite ? (message.liteTopic ?? null) : null,
      properties: message.properties,
      storeTimestampMs: entry.storeTimestampMs,
      retries: message.reconsumeTimes,
      position: message.physicalOffset,
      index: entry.index,
      topicEpoch: topic.epoch,
    };
    queue.push(logged);
    this.#inEntry.push(logged);
    this.#afterCreation?.push(logged);
    this.lanes.stored(logged);
    if (topic.lite) this.lites.stored(logged);
    const places = this.#places.get(message.messageId);
    if (places === undefined) this.#places.set(message.messageId, [logged]);
    else places.push(logged);
  }

  #command(entry: Entry, command: Command, result: unknown): void {
    switch (command.kind) {
      case 'put-topic':
        return this.#topicPut(entry, command);
      case 'delete-topic':
        return this.#topicDeleted(command.name);
      case 'trim-topic':
        return this.#topicTrimmed(command);
      case 'put-group': {
        const { name, fifo, maxAttempts } = command.group;
        const paused = command.group.consumeEnabled === false;
        const known = this.groups.get(name);
        if (known === undefined)
          this.groups.set(name, {
            epoch: entry.index,
            fifo,
            startsAtLast: command.group.consumeFrom?.kind === 'last',
            maxAttempts,
            paused,
            deliveries: new Map(),
          });
        else if (!command.ifMissing) Object.assign(known, { maxAttempts, paused });
        this.lanes.groupPut(command.group.name, entry.index);
        return;
      }
      case 'change-lane':
        return this.#laneChanged(entry, command);
      case 'delete-group':
        if (this.lanes.refusesDeletion(command.name, result)) return;
        this.lanes.groupDeleted(command.name);
        if (this.groups.has(command.name)) this.#options.groupDeleted?.(command.name);
        for (const key of this.groups.get(command.name)?.deliveries.keys() ?? []) {
          const [topic, id] = key.split('/');
          this.#options.moving?.(
            { group: command.name, topic: topic!, queueId: Number(id) },
            0,
            command.kind,
          );
        }
        if (this.groups.delete(command.name))
          this.deletions.push({ kind: 'group', name: command.name, index: entry.index });
        for (const key of [...this.#consumed.keys()])
          if (key.startsWith(`${command.name}/`)) this.#consumed.delete(key);
        this.lites.groupDeleted(command.name);
        return;
      case 'lite-subscribe':
        return this.#liteSubscribed(entry, command, result);
      case 'lite-forget':
        return this.lites.forgotten(command);
      case 'lite-expire':
        for (const id of this.lites.expired(this.#ledgerEntry(entry), command, result))
          this.#dropDeliveries(command.topic, id);
        return;
      case 'deliver':
        return this.#deliver(entry, command, result as DeliveryGrant);
      case 'ack':
        return this.#ack(entry, command, result as readonly DeliveryOutcome[]);
      case 'change-invisible': {
        const visibleAtMs = entry.storeTimestampMs + command.invisibleMs;
        const { offsets, leaseId, suspend } = command;
        const { outcome, leaseId: newLeaseId } = result as ChangeInvisibleResult;
        const expected =
          this.#known(command)?.changeInvisible(
            offsets,
            leaseId,
            visibleAtMs,
            suspend,
            newLeaseId,
          ) ?? 'stale';
        return this.#expect('receipt', entry, command, offsets, outcome, expected);
      }
      case 'dead-letter': {
        const expected = this.#known(command)?.deadLetter(command.offset) ?? 'stale';
        const [outcome] = result as readonly DeliveryOutcome[];
        return this.#expect('dead-letter', entry, command, [command.offset], outcome!, expected);
      }
      case 'renew-leases': {
        const visibleAtMs = entry.storeTimestampMs + command.invisibleMs;
        this.#known(command)?.renew(command.leaseIds, visibleAtMs, command.release);
        return;
      }
      case 'merge-metadata':
        for (const { key } of command.records) this.#recordMerged(entry, key);
        return;
      case 'commit-offset':
        return this.#committed(entry, command, result);
      case 'reset-offsets':
      case 'open-queues':
        return this.#placed(entry, command, result);
      default:
        return this.#ledgers(this.#ledgerEntry(entry), command, result);
    }
  }

  #laneChanged(entry: Entry, command: CommandOf<'change-lane'>): void {
    const deletesOffsets = this.lanes.changed(this.#ledgerEntry(entry), command, (name, offset) =>
      this.#options.moving?.(name, offset, command.kind),
    );
    if (!deletesOffsets) return;
    const { deliveries } = this.groups.get(command.name)!;
    for (const key of [...deliveries.keys()]) if (!isGroupTopic(key)) deliveries.delete(key);
  }

  #topicPut(entry: Entry, { topic, ifMissing, mayShrink }: CommandOf<'put-topic'>): void {
    const { name, type, queues: queueCount } = topic;
    const known = this.topics.get(name);
    if (known !== undefined) {
      const isTaken = !ifMissing && !known.lite;
      if (isTaken && (mayShrink === true || queueCount > known.queueCount))
        Object.assign(known, { queueCount, resizedAt: entry.index });
      return;
    }
    const lite = type === 'LITE';
    this.topics.set(name, {
      epoch: entry.index,
      lite,
      queueCount,
      resizedAt: entry.index,
      queues: [],
    });
    if (lite) this.lites.topicPut(name);
  }

  #topicTrimmed({ topic, topicEpoch, startOffsets }: CommandOf<'trim-topic'>): void {
    const model = this.topics.get(topic);
    if (model?.epoch !== topicEpoch) return;
    model.queues.forEach((queue, queueId) => {
      const trimmed = queue.slice(0, startOffsets[queueId] ?? 0);
      if (!this.#delete(trimmed)) return;
      for (const { fifo, deliveries } of this.groups.values())
        if (fifo) deliveries.get(`${topic}/${queueId}`)?.skipTo(trimmed.length);
    });
  }

  /** @returns whether any of the messages was live */
  #delete(messages: readonly LoggedMessage[]): boolean {
    const live = messages.filter((message) => !this.#deletedAt.has(message));
    for (const message of live) this.#deletedAt.set(message, this.#lastIndex);
    return live.length > 0;
  }

  #topicDeleted(name: string): void {
    this.#delete(this.topics.get(name)?.queues.flat() ?? []);
    if (this.topics.delete(name))
      this.deletions.push({ kind: 'topic', name, index: this.#lastIndex });
    this.transactions.topicDeleted(name);
    this.lites.topicDeleted(name);
    this.#dropDeliveries(name, null);
  }

  /** @param queueId null = all of the topic */
  #dropDeliveries(topic: string, queueId: number | null): void {
    const gone = (name: string | undefined, id: string | undefined): boolean =>
      name === topic && (queueId === null || id === String(queueId));
    for (const { deliveries } of this.groups.values()) {
      for (const key of [...deliveries.keys()]) {
        const [name, id] = key.split('/');
        if (gone(name, id)) deliveries.delete(key);
      }
    }
    for (const key of [...this.#consumed.keys()]) {
      const [, name, id] = key.split('/');
      if (gone(name, id)) this.#consumed.delete(key);
    }
  }

  #liteSubscribed(entry: Entry, command: CommandOf<'lite-subscribe'>, result: unknown): void {
    const { topic } = command;
    const group = this.groups.get(command.group);
    const around = this.#ledgerEntry(entry);
    const starts = this.lites.subscribed(around, command, group !== undefined, result);
    for (const { id, offset, resets } of starts) {
      const name = { group: command.group, topic, queueId: id };
      if (this.#known(name) === null) this.#open(name, group!, { offset, epoch: 0 });
      else if (resets) {
        this.#open(name, group!, { offset, epoch: entry.index });
        this.#consumed.delete(`${command.group}/${topic}/${id}`);
      }
    }
  }

  #ledgers(entry: LedgerEntry, command: Command, result: unknown): void {
    const { timers, transactions } = this;
    switch (command.kind) {
      case 'put-timer':
        return timers.put(entry, command, result);
      case 'fire-timers':
        return timers.fire(entry, command.timers);
      case 'recall-timer':
        return timers.recall(entry, command);
      case 'mark-resent':
        return this.lanes.resolved(entry, command.topic, [command.offset]);
      case 'mark-discarded':
        return this.lanes.resolved(entry, command.topic, command.offsets);
      case 'put-half':
        return transactions.put(entry, command, result);
      case 'end-transaction':
        return transactions.end(entry, command, result);
      case 'count-checks':
        return transactions.counted(command);
      case 'park-half':
        return transactions.parked(entry, command);
      case 'resume-halves':
        return transactions.resumed(command);
      default:
        return;
    }
  }

  /** A committed offset is at least the requested one, and never below the previous one. */
  #committed(entry: Entry, command: CommandOf<'commit-offset'>, result: unknown): void {
    const group = this.groups.get(command.group);
    const topic = this.topics.get(command.topic);
    const { queueId, offset } = command;
    const end = topic?.queues[queueId]?.length ?? 0;
    const epoch = Math.max(group?.epoch ?? 0, topic?.epoch ?? 0);
    const refused =
      group === undefined || topic === undefined || epoch !== command.epoch || offset > end;
    const where = `entry ${entry.index}: ${command.group} at ${offset} of ${command.topic}/${queueId}`;
    if (refused !== isMqError(result))
      this.#violate('offset-no-regress', `${where} is ${refused ? 'accepted' : 'rejected'}`);
    if (refused) return;
    this.lanes.committing(command, this.#afterCreation ?? []);
    this.#options.moving?.(command, offset, command.kind);
    const model = this.#open(command, group);
    model.skipTo(offset);
    if (result !== model.committedOffset)
      this.#violate(
        'offset-no-regress',
        `${where} is committed as ${String(result)}, not ${model.committedOffset}`,
      );
  }

  #placed(
    entry: Entry,
    command: CommandOf<'reset-offsets' | 'open-queues'>,
    result: unknown,
  ): void {
    const group = this.groups.get(command.group);
    if (group === undefined || isMqError(result)) return;
    for (const { queueId, offset } of command.places) {
      const name = { group: command.group, topic: command.topic, queueId };
      if (command.kind === 'open-queues' && this.#known(name) !== null) continue;
      this.#options.moving?.(name, offset, command.kind);
      this.#open(name, group, { offset, epoch: entry.index });
      const key = `${command.group}/${command.topic}/${queueId}`;
      this.#consumed.delete(key);
      if (command.kind === 'reset-offsets') this.#resetIndexes.set(key, entry.index);
    }
  }

  /** An operator's reset shares its entry with the record of the cursors that it invalidates. */
  #recordMerged({ index }: Entry, key: string): void {
    const [kind, topic = '', group = ''] = key.split('/');
    if (kind !== 'cursors') return;
    for (const queueId of this.deliveryQueues(topic))
      if (this.#resetIndexes.get(`${group}/${topic}/${queueId}`) === index) {
        this.lanes.wasReset({ group, topic, queueId }, index);
        this.#options.wasReset?.({ group, topic, queueId });
      }
  }

  /** The entry as ledgers see it. */
  #ledgerEntry({ index, storeTimestampMs }: Entry): LedgerEntry {
    return {
      index,
      storeTimestampMs,
      takeMessage: (topic, messageId) => {
        const place = this.#inEntry.findIndex(
          (message) => message.messageId === messageId && message.topic === topic,
        );
        if (place >= 0) this.#inEntry.splice(place, 1);
        return place >= 0;
      },
      topicEpoch: (topic) => this.topics.get(topic)?.epoch ?? null,
    };
  }

  #deliver(entry: Entry, command: CommandOf<'deliver'>, grant: DeliveryGrant): void {
    const topic = this.topics.get(command.topic);
    const group = this.groups.get(command.group);
    const where = `${command.group} on ${command.topic}/${command.queueId}`;
    const epochs = [topic, group, this.#known(command)].map((one) => one?.epoch ?? 0);
    const epoch = Math.max(...epochs);
    if (group === undefined || topic === undefined || epoch !== command.epoch) {
      if (grant.offsets.length > 0)
        this.#violate('one-live-receipt', `${where}: a lease for a topic or place that is gone`);
      return;
    }
    const wanted: number[] = [];
    const dropped: number[] = [];
    for (const run of command.runs) {
      const list = run.dropped ? dropped : wanted;
      for (let i = 0; i < run.count; i++) list.push(run.fromOffset + i);
    }
    const end = this.endOf(command.topic, command.queueId);
    if (command.endOffset > end || wanted.some((offset) => offset >= end))
      this.#violate(
        'no-uncommitted-read',
        `${where}: a lease extends past the end of the queue, ${end}`,
      );
    const fault = this.#open(command, group).delivered({
      nowMs: entry.storeTimestampMs,
      leaseId: grant.leaseId,
      invisibleMs: command.invisibleMs,
      attemptId: command.attemptId,
      autoRenew: command.autoRenew,
      wanted,
      dropped,
      endOffset: command.endOffset,
      offsets: grant.offsets,
      attempts: grant.attempts,
    });
    if (fault !== null) {
      this.#violate(
        group.fifo ? 'fifo-per-group' : 'one-live-receipt',
        `entry ${entry.index}, ${where}: ${fault}`,
      );
    }
    for (let i = 0; i < grant.offsets.length; i++) {
      const message = this.#deliverable(command.topic, command.queueId, grant.offsets[i]!)!;
      if (group.fifo) this.checkFirstOfItsGroup(command.group, message);
      const key = grantKey(command.group, message, grant.attempts[i]!);
      this.#grants.set(key, (this.#grants.get(key) ?? 0) + 1);
    }
  }

  /**
   * Checks that no earlier message of the message group is unconsumed in another queue.
   * @param waits false for a message that is finished although the log does not show it yet
   */
  checkFirstOfItsGroup(
    name: string,
    message: LoggedMessage,
    waits: (other: LoggedMessage) => boolean = () => true,
  ): void {
    const topic = this.topics.get(message.topic)!;
    const { messageGroup, queueId, index } = message;
    if (messageGroup === null || topic.lite) return;
    topic.queues.forEach((queue, otherId) => {
      if (otherId === queueId) return;
      const model = this.delivery(name, message.topic, otherId);
      for (let offset = model?.committedOffset ?? 0; offset < queue.length; offset++) {
        const other = queue[offset]!;
        if (other.index >= index) return;
        if (other.messageGroup !== messageGroup || model?.isConsumed(offset) === true) continue;
        if (!this.#options.wants(name, other) || !waits(other)) continue;
        this.#violate(
          'fifo-per-group',
          `${name} gets ${message.messageId} of ${message.topic}/${queueId}, while ${other.messageId} of the same message group waits in queue ${otherId}`,
        );
      }
    });
  }

  #ack(entry: Entry, command: CommandOf<'ack'>, outcomes: readonly DeliveryOutcome[]): void {
    const model = this.#known(command);
    command.targets.forEach(({ offset, leaseId }, i) => {
      const expected = model?.ack(offset, leaseId) ?? 'stale';
      this.#expect('receipt', entry, command, [offset], outcomes[i]!, expected);
    });
  }

  #expect(
    invariant: string,
    entry: Entry,
    command: DeliveryName & { readonly kind: string },
    offsets: readonly number[],
    outcome: DeliveryOutcome,
    expected: DeliveryOutcome,
  ): void {
    if (outcome === expected) return;
    const { kind, group, topic, queueId } = command;
    this.#violate(
      invariant,
      `entry ${entry.index}: ${kind} of ${group} for offsets ${offsets.join(', ')} of ${topic}/${queueId} is ${outcome}, not ${expected}`,
    );
  }

  /** The message at an offset of one of {@link deliveryQueues}; null if in another lite topic. */
  #deliverable(topic: string, queueId: number, offset: number): LoggedMessage | null {
    const lite = this.lites.byId(topic, queueId);
    if (lite === null) return this.message(topic, queueId, offset);
    const [first] = lite.messages;
    const message = first === undefined ? null : this.message(topic, first.queueId, offset);
    return message !== null && offset >= first!.queueOffset && message.liteTopic === lite.name
      ? message
      : null;
  }

  #wants(group: string, topic: string, queueId: number, offset: number): boolean {
    const message = this.#deliverable(topic, queueId, offset);
    return message !== null && this.#options.wants(group, message);
  }

  #known(name: DeliveryName): DeliveryModel | null {
    return this.delivery(name.group, name.topic, name.queueId);
  }

  /** @param start resets the group to this position */
  #open(name: DeliveryName, group: GroupModel, start?: DeliveryStart): DeliveryModel {
    const key = `${name.topic}/${name.queueId}`;
    let model = group.deliveries.get(key);
    if (model === undefined || start !== undefined) {
      const { topic, queueId } = name;
      const subject = {
        wants: (offset: number) => this.#wants(name.group, topic, queueId, offset),
        maxAttempts: () => group.maxAttempts,
        isLite: this.lites.byId(topic, queueId) !== null,
        renewalMissed: (offset: number) => {
          const message = this.#deliverable(topic, queueId, offset);
          if (message !== null) this.#options.renewalMissed?.(name.group, message);
        },
      };
      model = newDeliveryModel(group.fifo, subject, start);
      group.deliveries.set(key, model);
    }
    return model;
  }

  #violate(invariant: string, message: string): never {
    return this.#options.violate(invariant, message);
  }
}

function grantKey(group: string, message: LoggedMessage, attempt: number): string {
  const { topic, topicEpoch, queueId, queueOffset } = message;
  return `${group}/${topic}/${topicEpoch}/${queueId}/${queueOffset}/${attempt}`;
}

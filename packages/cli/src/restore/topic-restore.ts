/*
 * Restores one topic from a backup into a running cluster, through the exact copy of `copy/`.
 * `commands/restore-topic.ts` is the caller; see docs/operate/backup.md.
 *
 * Invariant: the restored topic records which restore fills it and how far that has come, so the
 * same command continues after any failure and stores no message twice.
 */
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { MqError, type WallMs } from '@raftmq/base';
import { type AdminClient, type TopicInfo, type TopicRetention } from '@raftmq/client';
import { storedQueueOffset, topicLimits, WRITABLE } from '@raftmq/protocol';
import { ByteProgress } from '../backup-folder.js';
import { copyAttributes } from '../copy/attributes.js';
import { each } from '../copy/each.js';
import { isTransient, TopicCopy } from '../copy/topic-copy.js';
import { type Report } from '../verify/report.js';
import { queueKey, type SourceTopic } from '../verify/source.js';
import { Verifier } from '../verify/verifier.js';
import {
  hasExpired,
  layoutOf,
  pendingTimers,
  sourceQueue,
  storedRuns,
  type Part,
  storedAtMs,
} from './backup-source.js';

const COPY_NAME = 'restore';
/** The mark on the restored topic: `identity/sinceMs`. */
const MARK = 'restore';
/** The permission of the topic until it has its mark. Other empty topics are refused. */
const UNMARKED = WRITABLE;
/** Enough to outlast an election, or a broker that is short of memory for a while. */
const ATTEMPTS_MAX = 60;
const RETRY_PAUSE_MS = 500;

interface TopicRestoreOptions {
  readonly admin: AdminClient;
  /** The name of the topic in the backup, and in the cluster. */
  readonly topic: string;
  readonly name: string;
  /** At least one. */
  readonly parts: readonly Part[];
  /** Messages stored before `ms` are skipped. `text` is what the user wrote, such as `2h`. */
  readonly since: { readonly text: string; readonly ms: number };
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

/** The messages of the topic that a restore does not carry over. */
export interface LeftOut {
  /** The broker groups that had queues of the topic, and whose part is not in the backup. */
  readonly missingBrokerGroups: readonly string[];
  readonly openTransactions: number;
  /** Numbers of messages by consumer group. */
  readonly retries: Readonly<Record<string, number>>;
  readonly deadLetters: Readonly<Record<string, number>>;
}

export class TopicRestore {
  /** The messages that are restored, also by an earlier run, and those that have expired. */
  messages = 0;
  expired = 0;
  /** Queues that were being removed and still had messages are restored as writable queues. */
  readonly config: TopicInfo;
  readonly #options: TopicRestoreOptions;
  /** The offset of the first message that the backup has, by queue. */
  readonly #firstOffsets = new Map<string, number>();
  #sinceMs: WallMs;
  #copy: TopicCopy | null = null;

  constructor(options: TopicRestoreOptions) {
    const { name, parts, since } = options;
    this.#options = options;
    this.#sinceMs = since.ms;
    const counts = parts.flatMap(({ topic }) => [
      topic.row.queues,
      ...[...topic.queues].map(([id, row]) => (row.endOffset > row.startOffset ? id + 1 : 0)),
    ]);
    const { type, permission } = parts[0]!.topic.row;
    this.config = { name, type, queues: Math.max(...counts), permission };
  }

  /**
   * Creates the topic, or finds it as an earlier run of the same restore left it.
   *
   * @throws MqError BAD_REQUEST if the cluster has another topic of that name
   */
  async open(): Promise<void> {
    const { admin, topic, name, parts, since } = this.#options;
    const inputs = [topic, since.text, ...parts.map((part) => part.topic.id)];
    const identity = createHash('sha256').update(inputs.join('/')).digest('hex');
    const unmarked = { ...this.config, permission: UNMARKED };
    if (!(await exists(admin, name))) await admin.topics.create(unmarked);
    const isUnmarked = await this.#withCopy(async (copy) => {
      const targets = [...copy.targets];
      const mark = targets.flatMap(([brokerGroup]) => copy.mark(brokerGroup, MARK) ?? [])[0];
      const isUnmarked = targets.some(([, target]) => target.topic.permission === UNMARKED);
      if (mark?.startsWith(`${identity}/`) === true) this.#sinceMs = Number(mark.split('/')[1]);
      else if (mark !== undefined || !isUnmarked || copy.foreignCount > 0) throw topicExists(name);
      else await copy.setMark(targets[0]![0], MARK, `${identity}/${since.ms}`);
      return isUnmarked;
    });
    if (isUnmarked) await admin.topics.createOrUpdate(this.config);
    // A long copy must not expire, and a size limit would delete messages before the comparison.
    const retentionMs = parts[0]!.topic.attributes?.retentionMs ?? 0;
    if (retentionMs > 0) await admin.topics.setRetention(name, { retentionMs, retentionBytes: 0 });
    this.#copy = null;
  }

  /** Copies the stored and the delayed messages that the topic does not have yet. */
  async copy(): Promise<void> {
    const { parts } = this.#options;
    const layout = layoutOf(parts);
    const progress = this.#progress(() => `${this.messages} messages restored; read`);
    for await (const runs of storedRuns(parts, progress)) {
      const wanted = runs.map(({ queue, records }) => {
        if (!this.#firstOffsets.has(queueKey(queue)))
          this.#firstOffsets.set(queueKey(queue), storedQueueOffset(records[0]!));
        const part = this.#partOf(queue);
        const recent = records.filter((record) => this.#isRecent(part, record));
        return { queue, records: this.#count(recent, (record) => hasExpired(part, record)) };
      });
      await this.#withCopy((copy) =>
        each(wanted, ({ queue, records }) => copy.append(queue, records, layout)),
      );
    }
    for await (const { queue, timers } of pendingTimers(parts)) {
      const wanted = this.#count(timers, ({ isExpired }) => isExpired);
      if (wanted.length > 0) await this.#withCopy((copy) => copy.appendTimers(queue, wanted));
    }
  }

  /** Reads the backup and the topic again, and compares them. Call `copy` first. */
  async verify(): Promise<Report> {
    const { admin, name, signal, onProgress } = this.#options;
    const verifier = new Verifier({ admin, copyName: COPY_NAME, signal, onProgress });
    await verifier.verify(name, (copy) => Promise.resolve(this.#source(copy)));
    return verifier.report;
  }

  /**
   * Gives the topic the attributes of its source. Call it after `verify`.
   * @returns its retention limits; null if the attributes are unknown
   */
  async restoreAttributes(): Promise<TopicRetention | null> {
    const { admin, parts } = this.#options;
    const { attributes } = parts[0]!.topic;
    if (attributes === null) return null;
    const names = parts.map(({ brokerGroup }) => brokerGroup);
    // The topic may have been changed since the copy was opened.
    this.#copy = null;
    return topicLimits.pick(
      await this.#withCopy((copy) => copyAttributes(admin, attributes, names, copy)),
    );
  }

  async leftOut(): Promise<LeftOut> {
    const progress = this.#progress(() => 'looking for retries and dead letters; read');
    const { parts } = this.#options;
    const all = [];
    for (const { topic } of parts) all.push(await topic.unfinished(progress));
    const missing = new Set(parts.flatMap(({ topic }) => topic.brokerGroups));
    for (const { brokerGroup } of parts) missing.delete(brokerGroup);
    return {
      missingBrokerGroups: [...missing].sort(),
      openTransactions: all.reduce((total, part) => total + part.openTransactions, 0),
      retries: totals(all.map(({ retries }) => retries)),
      deadLetters: totals(all.map(({ deadLetters }) => deadLetters)),
    };
  }

  #source({ targets }: TopicCopy): SourceTopic {
    const { parts } = this.#options;
    const { queueCounts = [], owners } = layoutOf(parts);
    const isSameLayout =
      owners?.[0]!.toSorted().join() === [...targets.keys()].sort().join() &&
      [...targets.values()].every(({ topic }) => queueCounts.join() === String(topic.queues));
    return {
      type: this.config.type,
      queues: parts.flatMap((part) =>
        [...part.topic.queues].map(([queueId, { endOffset }]) => {
          const queue = sourceQueue(part, queueId);
          const minOffset = this.#firstOffsets.get(queueKey(queue)) ?? endOffset;
          return { ...queue, minOffset, maxOffset: endOffset, lost: 0 };
        }),
      ),
      consumers: new Map(),
      movesMessageGroups: !isSameLayout,
      // Producers may use the topic during the restore.
      allowsOthers: true,
      isSelected: (queue, record) => this.#isRecent(this.#partOf(queue), record),
      hasExpired: (queue, record) => hasExpired(this.#partOf(queue), record),
      isKnownGap: ({ brokerGroup, queueId }, fromOffset, endOffset) =>
        this.#partOf({ brokerGroup }).topic.isKnownGap?.(queueId, fromOffset, endOffset) === true,
      async *records() {
        for await (const runs of storedRuns(parts, () => undefined)) yield* runs;
      },
      async *timers() {
        for await (const { queue, timers } of pendingTimers(parts))
          yield timers
            .filter(({ isExpired }) => !isExpired)
            .map(({ id, record }) => ({ origin: { ...queue, offset: id }, record }));
      },
    };
  }

  #partOf({ brokerGroup }: { readonly brokerGroup: string }): Part {
    return this.#options.parts.find((part) => part.brokerGroup === brokerGroup)!;
  }

  #isRecent(part: Part, record: Buffer): boolean {
    return storedAtMs(part, record) >= this.#sinceMs;
  }

  /** Counts items as restored or expired, and returns the restored ones. */
  #count<T>(items: readonly T[], isExpired: (item: T) => boolean): readonly T[] {
    const live = items.filter((item) => !isExpired(item));
    this.messages += live.length;
    this.expired += items.length - live.length;
    return live;
  }

  #progress(title: () => string): (readBytes: number) => void {
    const { parts, signal, onProgress } = this.#options;
    const allBytes = parts.reduce((total, { topic }) => total + topic.sizeBytes, 1);
    const progress = new ByteProgress((text) => onProgress(`${title()} ${text}`));
    return (readBytes) => {
      endIfInterrupted(signal);
      progress.add(readBytes, Math.min(1, progress.bytes / allBytes));
    };
  }

  /** Runs idempotent work, and repeats it from the stored progress after a transient error. */
  async #withCopy<T>(work: (copy: TopicCopy) => Promise<T>): Promise<T> {
    const { admin, name: topic, signal } = this.#options;
    for (let attempt = 1; ; attempt++) {
      endIfInterrupted(signal);
      try {
        return await work((this.#copy ??= await TopicCopy.open(admin, { name: COPY_NAME, topic })));
      } catch (error) {
        this.#copy = null;
        if (attempt === ATTEMPTS_MAX || !isTransient(error)) throw error;
        await pause(RETRY_PAUSE_MS);
      }
    }
  }
}

/**
 * Fails early, before the backup is read.
 *
 * @throws MqError BAD_REQUEST if the cluster has a topic of that name that no restore has created
 */
export async function checkName(admin: AdminClient, name: string): Promise<void> {
  const found = (await admin.copies.describe({ topic: name })).flatMap(({ topics }) => topics);
  const isRestored = found.some(
    ({ topic, copies }) =>
      topic.permission === UNMARKED || copies.some((copy) => copy.name === COPY_NAME),
  );
  if (found.length > 0 && !isRestored) throw topicExists(name);
}

/** @throws MqError PRECONDITION_FAILED */
export function endIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new MqError('PRECONDITION_FAILED', 'the restore was interrupted');
}

async function exists(admin: AdminClient, name: string): Promise<boolean> {
  return (await admin.topics.describe(name)).length > 0;
}

function topicExists(name: string): MqError {
  return new MqError(
    'BAD_REQUEST',
    `the cluster has a topic "${name}": restore under another name with --as, or delete the topic first`,
  );
}

function totals(counts: readonly ReadonlyMap<string, number>[]): Record<string, number> {
  const byGroup = new Map<string, number>();
  for (const [group, count] of counts.flatMap((one) => [...one]))
    byGroup.set(group, (byGroup.get(group) ?? 0) + count);
  return Object.fromEntries(byGroup);
}

import { isMqError, MqError } from '@raftmq/base';
import { type AdminClient, type TopicInfo } from '@raftmq/client';
import {
  type CopyOrigin,
  READ_WRITE,
  storedBodyCrc,
  storedPhysicalOffset,
  storedStoreTimestampMs,
} from '@raftmq/protocol';
import { type SourceQueue, TIMER_QUEUE_ID, TopicCopy } from '../copy/topic-copy.js';
import { type ClusterView, type TopicPart } from './cluster-view.js';
import { changeNote, type ProgressNote, noteOf } from './progress-note.js';
import { copyAttributes } from '../copy/attributes.js';
import { each } from '../copy/each.js';
import { type Phase, phaseOf } from './source-order.js';

const QUEUES_AT_ONCE = 4;

/** What the topics of one pass share. */
export interface Pass {
  /** The name of the copy at the standby, and of the mirror's consumer group at the source. */
  readonly copyName: string;
  readonly readerGroup: string;
  readonly from: AdminClient;
  readonly to: AdminClient;
  readonly active: ClusterView;
  readonly standby: ClusterView;
  /** Whether the pass has used up its time. */
  readonly isOver: () => boolean;
  /** The idle source queues whose last message was recently found unchanged. */
  readonly verified: Set<string>;
  readonly copied: (count: number) => void;
}

export function sourceOf({ brokerGroup, generation }: TopicPart, queueId: number): SourceQueue {
  return { brokerGroup, queueId, generation };
}

/** Copies the messages of one topic, up to the queue ends of one snapshot. */
export class TopicMirror {
  readonly topic: string;
  /** The topic at the active cluster; empty if it was deleted there. */
  readonly parts: readonly TopicPart[];
  readonly #pass: Pass;
  #copy: TopicCopy | null = null;

  constructor(pass: Pass, topic: string) {
    this.#pass = pass;
    this.topic = topic;
    this.parts = pass.active.parts(topic);
    const { to, copyName: name, standby } = pass;
    if (standby.parts(topic).some(({ group }) => group.state === 'active'))
      this.#copy = new TopicCopy(to, { name, topic }, standby.only(topic));
  }

  /** Null until the standby has the topic. */
  get copy(): TopicCopy | null {
    return this.#copy;
  }

  /** Whether the topic has been mirrored before. The progress of queue 0 is created last. */
  get hasBegun(): boolean {
    const copy = this.#copy;
    return copy?.sources().some((one) => one.queueId === 0 && copy.progress(one) !== null) ?? false;
  }

  /** Messages that were deleted at the source before they were copied. */
  get lost(): number {
    const copy = this.#copy;
    return copy?.sources().reduce((total, one) => total + (noteOf(copy, one).lost ?? 0), 0) ?? 0;
  }

  /** The copied source queues that the active cluster no longer has. */
  get vanished(): readonly SourceQueue[] {
    return (this.#copy?.sources() ?? []).filter(
      ({ brokerGroup, queueId, generation }) =>
        queueId !== TIMER_QUEUE_ID &&
        !this.#pass.active.down.includes(brokerGroup) &&
        !this.parts.some((part) => part.generation === generation),
    );
  }

  nextOffset(part: TopicPart, queueId: number): number {
    return this.#copy?.progress(sourceOf(part, queueId))?.nextOffset ?? 0;
  }

  /** The number of messages in a snapshot of the topic that are not copied. */
  uncopied(parts = this.parts): number {
    let count = 0;
    for (const part of parts)
      for (const { queueId, maxOffset } of part.queues)
        count += Math.max(0, maxOffset - this.nextOffset(part, queueId));
    return count;
  }

  /** Creates or updates the topic at the standby, and copies until the pass is over. */
  async run(): Promise<void> {
    if (this.parts.length === 0) return;
    await this.#putTopic();
    await this.#openQueues();
    const { active, isOver } = this.#pass;
    const next = (part: TopicPart, queueId: number): number => this.nextOffset(part, queueId);
    do {
      const phases = this.parts.map((part) => phaseOf(part, this.parts, active.down, next));
      const open = phases.filter(({ part, ends }) => ends.some((end, id) => next(part, id) < end));
      // Replaying the queue counts keeps each message in its queue, and lets the standby record
      // the same changes for its FIFO consumers.
      const candidates = open.length > 0 ? open : phases;
      const { queues } = candidates.find(({ isHistory }) => isHistory) ?? candidates[0]!;
      await this.#resize(queues);
      if (open.length === 0) return;
      const work = open
        .filter((phase) => phase.queues === queues)
        .flatMap((phase) => phase.ends.map((_, queueId) => ({ phase, queueId })));
      await each(work, ({ phase, queueId }) => this.#copyQueue(phase, queueId), QUEUES_AT_ONCE);
    } while (!isOver());
  }

  /** Gives the standby's topic the same attributes, and a size limit that keeps the same messages. */
  async copyAttributes(): Promise<void> {
    const { to, active } = this.#pass;
    const sources = this.parts.filter(({ group }) => group.state !== 'left');
    if (sources.length === 0 || this.#copy === null || active.down.length > 0) return;
    const names = sources.map(({ group }) => group.brokerGroup);
    await copyAttributes(to, sources[0]!.topic, names, this.#copy);
  }

  /** Forgets the gaps, and the source queues that no longer exist. */
  async acceptLoss(): Promise<void> {
    const copy = this.#copy;
    if (copy === null) return;
    for (const source of copy.sources())
      if ((noteOf(copy, source).lost ?? 0) > 0) await changeNote(copy, source, { lost: 0 });
    for (const source of this.vanished)
      if (noteOf(copy, source).end === undefined)
        await changeNote(copy, source, { end: 'accepted' });
  }

  /** Tells which records or timers of a broker group the opposite mirror copied from the standby. */
  cameFromStandby(part: TopicPart): (stored: Buffer | CopyOrigin | null) => boolean {
    const { from, copyName: name } = this.#pass;
    if (!part.copies.some((copy) => copy.name === name)) return () => false;
    const group = { ...part.group, state: 'active', topics: [part] } as const;
    const opposite = new TopicCopy(from, { name, topic: this.topic }, [group]);
    const generations = new Set([...this.#copy!.targets.values()].map((one) => one.generation));
    return (stored) =>
      generations.has(opposite.originOf(part.brokerGroup, stored)?.generation ?? '');
  }

  async #putTopic(): Promise<void> {
    const { to, active, standby } = this.#pass;
    const { topic } = this.parts[0]!;
    const activeIn = ({ groups }: ClusterView): string[] =>
      groups.flatMap(({ state, brokerGroup }) => (state === 'active' ? brokerGroup : []));
    const names = activeIn(active).filter((name) =>
      this.parts.some((one) => one.brokerGroup === name),
    );
    const same = names.filter((name) => activeIn(standby).includes(name));
    if (this.#copy === null) {
      const config = {
        name: topic.name,
        type: topic.type,
        queues: topic.queues,
        permission: READ_WRITE,
      };
      const isPartial = names.length > 0 && names.length < activeIn(active).length;
      if (isPartial && same.length === names.length) await this.#put(config, same);
      else await to.topics.create(config).then(() => this.#reopen());
    }
    const config = this.#config();
    const missing = same.filter((name) => !this.#copy!.targets.has(name));
    if (missing.length > 0) await this.#put(config, missing);
    if (config.type === topic.type) return;
    const isLite = config.type === 'LITE' || topic.type === 'LITE';
    if (this.hasBegun && !isLite && this.#copy!.foreignCount === 0)
      return this.#put({ ...config, type: topic.type });
    throw new MqError(
      'BAD_REQUEST',
      `it has the type ${config.type} at the standby and ${topic.type} at the active cluster; change or delete it at the standby`,
    );
  }

  /** Removes queues only if the source had them too, and nothing else writes to the standby. */
  async #resize(queues: number): Promise<void> {
    const config = this.#config();
    if (config.queues === queues || config.type === 'LITE') return;
    const mayShrink =
      this.#copy!.foreignCount === 0 &&
      this.parts.some((one) => one.queues.length >= config.queues);
    if (config.queues < queues || mayShrink) await this.#put({ ...config, queues });
  }

  /** Without the attributes, which {@link copyAttributes} sets. */
  #config(): TopicInfo {
    const { name, type, queues, permission } = [...this.#copy!.targets.values()][0]!.topic;
    return { name, type, queues, permission };
  }

  async #put(config: TopicInfo, names = [...this.#copy!.targets.keys()]): Promise<void> {
    for (const brokerGroup of names)
      await this.#pass.to.topics.createOrUpdate(config, { brokerGroup });
    await this.#reopen();
  }

  async #reopen(): Promise<void> {
    const { to, copyName: name } = this.#pass;
    this.#copy = await TopicCopy.open(to, { name, topic: this.topic });
  }

  /**
   * Gives every source queue a progress record, so that a later gap is noticed. What retention deleted
   * before the mirror existed is no gap; in a younger topic or queue, the mirror starts at 0.
   */
  async #openQueues(): Promise<void> {
    const copy = this.#copy!;
    const { hasBegun } = this;
    const open = async ({ part, queueId, minOffset }: (typeof queues)[number]): Promise<void> => {
      const source = sourceOf(part, queueId);
      const mirrorIndex = part.group.groupCreatedIndexes.get(this.#pass.readerGroup) ?? 0;
      const isOlder = !hasBegun && part.createdIndex < mirrorIndex;
      const endOffset = isOlder && copy.progress(source) === null ? minOffset : 0;
      await copy.append(source, [], { endOffset });
      const ahead = this.nextOffset(part, queueId) - part.queues[queueId]!.maxOffset;
      const isOther = ahead === 0 && !isLastRead(noteOf(copy, source), part.lastPositions[queueId]);
      if (ahead > 0 || isOther) throw rolledBack(source);
      const key = `${this.topic}/${part.brokerGroup}/${queueId}`;
      if (ahead < 0 || this.#pass.verified.has(key)) return;
      await this.#requireSameHistory(part, queueId);
      this.#pass.verified.add(key);
    };
    const queues = this.parts.flatMap((part) => part.queues.map((queue) => ({ ...queue, part })));
    await each(
      queues.filter(({ queueId }) => queueId > 0),
      open,
    );
    await each(
      queues.filter(({ queueId }) => queueId === 0),
      open,
    );
  }

  /** Throws if another message has replaced the one that the mirror read last. */
  async #requireSameHistory(part: TopicPart, queueId: number): Promise<void> {
    const source = sourceOf(part, queueId);
    const { fingerprint } = noteOf(this.#copy!, source);
    if (fingerprint === undefined) return;
    const offset = this.nextOffset(part, queueId) - 1;
    const page = await this.#pass.from.copies
      .read({ brokerGroup: part.brokerGroup, topic: this.topic, queueId, offset, maxCount: 1 })
      .catch((error: unknown) => {
        // The message is damaged or was just deleted, so only its position can be compared.
        if (isMqError(error) && error.code === 'PRECONDITION_FAILED') return null;
        throw error;
      });
    if (page?.generation !== part.generation || page.fromOffset !== offset) return;
    const [record] = page.records;
    if (record === undefined || fingerprintOf(record) !== fingerprint) throw rolledBack(source);
  }

  async #copyQueue({ part, ends, layout }: Phase, queueId: number): Promise<void> {
    const { from, isOver, copied } = this.#pass;
    const copy = this.#copy!;
    const source = sourceOf(part, queueId);
    const end = ends[queueId]!;
    let offset = this.nextOffset(part, queueId);
    if (offset >= end) return;
    const isEcho = this.cameFromStandby(part);
    do {
      const { brokerGroup } = part;
      const maxCount = Math.min(end - offset, 2 ** 31 - 1);
      const page = await from.copies.read({
        brokerGroup,
        topic: this.topic,
        queueId,
        offset,
        maxCount,
      });
      if (page.generation !== part.generation)
        throw new MqError('PRECONDITION_FAILED', 'it was recreated while the mirror read it');
      const before = noteOf(copy, source);
      if (!isLastRead(before, page.previousPosition) || page.maxOffset < end)
        throw rolledBack(source);
      // This follows the read, so that a rollback between the two is noticed too.
      await this.#requireSameHistory(part, queueId);
      const fromOffset = Math.min(page.fromOffset, end);
      const records = page.records.slice(0, end - fromOffset);
      const last = records.at(-1);
      const note: ProgressNote = {
        ...(last === undefined
          ? {}
          : { position: storedPhysicalOffset(last), fingerprint: fingerprintOf(last) }),
        lost: (before.lost ?? 0) + fromOffset - offset,
      };
      offset = fromOffset + records.length;
      const options = { ...layout, endOffset: offset, note: JSON.stringify(note) };
      copied(
        await copy.append(
          source,
          records.filter((one) => !isEcho(one)),
          options,
        ),
      );
    } while (offset < end && !isOver());
  }
}

/** Whether the message at a log position is the one that the mirror read last, as far as is known. */
function isLastRead(note: ProgressNote, position = -1): boolean {
  return note.position === undefined || position < 0 || position === note.position;
}

function fingerprintOf(record: Buffer): string {
  return `${storedStoreTimestampMs(record)}/${storedBodyCrc(record)}`;
}

function rolledBack({ brokerGroup, queueId }: SourceQueue): MqError {
  return new MqError(
    'BAD_REQUEST',
    `queue ${queueId} of broker group ${brokerGroup} no longer has the messages that were copied from it, as after a restore from a backup or a promotion; ` +
      'save what you need from the standby, then delete the topic there',
  );
}

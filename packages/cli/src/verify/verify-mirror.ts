/* Verification of a standby against the RaftMQ cluster that it mirrors. */
import { isMqError, MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { isMirrorGroup, storedQueueOffset, TOOLS_GROUP } from '@raftmq/protocol';
import { type QueueName } from '../copy/queue-mapping.js';
import { TIMER_QUEUE_ID, TopicCopy } from '../copy/topic-copy.js';
import { ClusterView, type TopicPart } from '../mirror/cluster-view.js';
import { noteOf } from '../mirror/progress-note.js';
import { lanesIn } from '../mirror/findings.js';
import { committedOffset } from '../mirror/offset-mirror.js';
import { groupsOf, isChosen } from '../mirror/topic-choice.js';
import { sourceOf } from '../mirror/topic-mirror.js';
import { Report, type FindingKind } from './report.js';
import { type SourceTopic } from './source.js';
import { PendingTimers, requireAll, Verifier, type VerifierOptions } from './verifier.js';

interface MirrorVerification extends Omit<VerifierOptions, 'admin' | 'copyName'> {
  /** Default: that of the only mirror that has copied the topics, or else `mirror-standby`. */
  readonly copyName?: string | undefined;
  readonly from: AdminClient;
  readonly to: AdminClient;
  /** Empty means all topics of either cluster. */
  readonly topics: readonly string[];
}

/** What a finding means when the two clusters have changed places. Other kinds do not matter. */
const REVERSED: Partial<Record<FindingKind, FindingKind>> = {
  behind: 'extra',
  missing: 'extra',
  different: 'different',
  'out-of-order': 'out-of-order',
  unreadable: 'unreadable',
};

/**
 * Compares the topics, consumer groups and offsets of two clusters. What cannot be read is a finding.
 *
 * @throws MqError CONFIG_INVALID if both sides are the same cluster
 */
export async function verifyMirror(options: MirrorVerification): Promise<Report> {
  const { from, to, topics: wanted } = options;
  let active: ClusterView, standby: ClusterView;
  try {
    [active, standby] = await Promise.all([viewOf(from, 'the source'), viewOf(to, 'the target')]);
  } catch (error) {
    if (!isMqError(error)) throw error;
    const report = new Report();
    report.add('', 'unreadable', { detail: error.message });
    return report;
  }
  requireTwoClusters(active, standby);
  const copyName = options.copyName ?? copyNameAt(standby, wanted);
  const verifier = new Verifier({ ...options, copyName, admin: to });
  const { report } = verifier;
  const groups = groupsOf(wanted, active);
  for (const group of groups ?? groupNames(active))
    if (isApplicationGroup(group) && !groupNames(standby).has(group))
      report.add('', 'missing-group', { detail: group });
  const used = standby.topics.filter((topic) => standby.parts(topic).some(hasMessages));
  const forward = new ClusterSource(from, copyName);
  const backward = new ClusterSource(to, copyName);
  for (const topic of [...new Set([...active.topics, ...used, ...wanted])].sort()) {
    if (!wanted.includes(topic) && !isChosen(topic, wanted, groups)) continue;
    if (active.parts(topic).length === 0 && !used.includes(topic)) {
      report.add(topic, 'unreadable', { detail: 'the source has no such topic' });
      continue;
    }
    let wasCopiedBack = false;
    await verifier.verify(topic, async (copy) => {
      const { source, parts } = await forward.open(copy);
      for (const { brokerGroup, openTransactions: count } of parts)
        if (count > 0)
          report.add(topic, 'pending', { brokerGroup, detail: 'open transactions' }, count);
      for (const detail of lanesIn(parts)) report.add(topic, 'lane', { detail });
      wasCopiedBack = source.allowsOthers === true;
      return source;
    });
    if (wasCopiedBack)
      await verifyOpposite({ ...options, copyName, admin: from }, backward, topic, report);
  }
  return report;
}

/**
 * After a switchover, the source also has copies of the target's own messages, which the mirror does
 * not copy back. They are compared in the direction in which they were copied.
 */
async function verifyOpposite(
  options: VerifierOptions,
  backward: ClusterSource,
  topic: string,
  report: Report,
): Promise<void> {
  const verifier = new Verifier(options);
  await verifier.verify(topic, async (copy) => {
    const { source } = await backward.open(copy);
    return { ...source, consumers: new Map(), allowsOthers: true };
  });
  const { compared, deletedAtSource, findings } = verifier.report;
  report.compared += compared;
  if (deletedAtSource > 0) report.add(topic, 'deleted-at-target', {}, deletedAtSource);
  for (const { kind, count, examples } of findings)
    if (REVERSED[kind] !== undefined) report.add(topic, REVERSED[kind], examples[0]!, count);
}

/** A RaftMQ cluster as the source of a verification. */
class ClusterSource {
  readonly #admin: AdminClient;
  readonly #copyName: string;
  readonly #timers: PendingTimers;

  constructor(admin: AdminClient, copyName: string) {
    this.#admin = admin;
    this.#copyName = copyName;
    this.#timers = new PendingTimers(admin);
  }

  async open(copy: TopicCopy): Promise<{ source: SourceTopic; parts: readonly TopicPart[] }> {
    const { topic } = copy;
    const view = await viewOf(this.#admin, 'the source', topic);
    const parts = view.parts(topic);
    const partOf = (name: string): TopicPart | undefined =>
      parts.find(({ brokerGroup }) => brokerGroup === name);
    const opposite = parts.some(({ copies }) => copies.some(({ name }) => name === this.#copyName))
      ? new TopicCopy(this.#admin, { name: this.#copyName, topic }, view.groups)
      : null;
    const isOfTarget = (source: { generation: string } | null | undefined): boolean =>
      [...copy.targets.values()].some(({ generation }) => generation === source?.generation);
    const isOwn = (brokerGroup: string, record: Buffer): boolean =>
      !isOfTarget(opposite?.originOf(brokerGroup, record));
    const consumed = (group: string, { brokerGroup, queueId }: QueueName): number =>
      committedOffset(partOf(brokerGroup)!, group, queueId) ?? 0;
    const timers = this.#timers;
    const source: SourceTopic = {
      type: parts[0]?.topic.type ?? null,
      queues: parts.flatMap((part) =>
        part.queues.map((range) => {
          const queue = sourceOf(part, range.queueId);
          return { ...queue, ...range, lost: noteOf(copy, queue).lost ?? 0 };
        }),
      ),
      consumers: new Map(
        [...groupNames(view)]
          .filter(isApplicationGroup)
          .map((group) => [group, (queue) => consumed(group, queue)]),
      ),
      movesMessageGroups: !haveOneLayout(parts, copy),
      allowsOthers: opposite?.sources().some(isOfTarget) ?? false,
      isSelected: ({ brokerGroup }, record) => isOwn(brokerGroup, record),
      wasRemoved: (queue) =>
        partOf(queue.brokerGroup)?.generation === queue.generation ||
        noteOf(copy, queue).end !== undefined,
      records: () => this.#records(parts),
      async *timers() {
        for await (const { brokerGroup, page } of timers.read(topic))
          yield page
            .filter(({ record }) => partOf(brokerGroup) !== undefined && isOwn(brokerGroup, record))
            .map(({ id, record }) => ({
              origin: { ...sourceOf(partOf(brokerGroup)!, TIMER_QUEUE_ID), offset: id },
              record,
            }));
      },
    };
    return { source, parts };
  }

  async *#records(parts: readonly TopicPart[]): ReturnType<SourceTopic['records']> {
    for (const { brokerGroup, topic, generation, queues } of parts)
      for (const { queueId, minOffset, maxOffset } of queues)
        for (let offset = minOffset; offset < maxOffset;) {
          const queue = { brokerGroup, queueId };
          const page = await this.#admin.copies.read({ ...queue, topic: topic.name, offset });
          if (page.generation !== generation)
            throw new MqError(
              'PRECONDITION_FAILED',
              'the source recreated the topic; verify again',
            );
          if (page.records.length === 0) break;
          offset = page.fromOffset + page.records.length;
          yield {
            queue,
            records: page.records.filter((one) => storedQueueOffset(one) < maxOffset),
          };
        }
  }
}

/** @throws MqError if any broker group does not respond */
async function viewOf(admin: AdminClient, side: string, topic = ''): Promise<ClusterView> {
  const groups = await admin.copies.describe({ topic, withOffsets: true });
  requireAll(groups, side);
  return new ClusterView(groups);
}

function copyNameAt(standby: ClusterView, wanted: readonly string[]): string {
  const parts = (wanted.length > 0 ? wanted : standby.topics).flatMap((one) => standby.parts(one));
  const names = new Set(parts.flatMap(({ copies }) => copies.map(({ name }) => name)));
  const mirrors = [...names].filter((name) => name.startsWith('mirror-'));
  return mirrors.length === 1 ? mirrors[0]! : 'mirror-standby';
}

function requireTwoClusters(active: ClusterView, standby: ClusterView): void {
  const addresses = active.groups.flatMap((group) => group.addresses);
  const shared = standby.groups
    .flatMap((group) => group.addresses)
    .find((one) => addresses.includes(one));
  if (shared !== undefined)
    throw new MqError('CONFIG_INVALID', `${shared} is a broker of both sides: name two clusters`);
}

/** Whether both sides have always placed message groups in the same queues. */
function haveOneLayout(parts: readonly TopicPart[], { targets }: TopicCopy): boolean {
  const all = [...parts, ...targets.values()];
  return (
    parts.map(({ brokerGroup }) => brokerGroup).join() === [...targets.keys()].join() &&
    all.every(
      ({ topic, queueChanges, fences, owners }) =>
        topic.queues === all[0]!.topic.queues &&
        queueChanges.length + fences.length + owners.length === 0,
    )
  );
}

function groupNames({ groups }: ClusterView): ReadonlySet<string> {
  return new Set(groups.flatMap(({ groupCreatedIndexes }) => [...groupCreatedIndexes.keys()]));
}

function isApplicationGroup(group: string): boolean {
  return !isMirrorGroup(group) && group !== TOOLS_GROUP;
}

function hasMessages({ queues }: TopicPart): boolean {
  return queues.some(({ minOffset, maxOffset }) => maxOffset > minOffset);
}

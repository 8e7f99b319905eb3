/*
 * `raftmq mirror`: keeps a standby cluster supplied with the topics, messages, retries, dead
 * letters, consumer groups and offsets of the active cluster.
 *
 * Invariants: the mirror keeps no state of its own; its progress is stored at the standby.
 * A round reads the source in the direction in which messages move: consumer offsets and open
 * transactions, then timers, then queues. It writes them to the standby in the opposite order. So
 * the standby never gets an offset before the retry or dead letter that the offset depends on.
 *
 * Callers: commands/mirror.ts, and tests.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { isMqError, MqError } from '@raftmq/base';
import { type ClientOptions } from '@raftmq/client';
import {
  deadLetterTopic,
  groupOfGroupTopic,
  groupOptions,
  isMirrorGroup,
  mirrorGroup,
  retryTopic,
} from '@raftmq/protocol';
import { isTransient } from '../copy/topic-copy.js';
import { type ClusterView, MirrorSide, type TopicPart } from './cluster-view.js';
import { changeNote } from './progress-note.js';
import { each } from '../copy/each.js';
import { reportLeftovers, reportLosses } from './findings.js';
import { committedOffset, OffsetMirror } from './offset-mirror.js';
import { cancelRetryTimers, copyRetryTimers, PendingTimers } from './retry-timers.js';
import { type MirrorStatus, Report } from './status.js';
import { groupsOf, isChosen, isRetryTopic } from './topic-choice.js';
import { type Pass, sourceOf, TopicMirror } from './topic-mirror.js';

export interface MirrorOptions {
  /** Up to 64 letters, digits and `_`. */
  readonly name: string;
  readonly from: ClientOptions;
  readonly to: ClientOptions;
  /** Empty means all topics, including those created later. */
  readonly topics: readonly string[];
  /** Topics whose present gaps and deletions are accepted. Later ones are errors again. */
  readonly acceptLoss?: readonly string[];
  /** How much later than its original a copied retry is due. Default: 5,000. */
  readonly retryGraceMs?: number;
}

/** The shortest pause between two passes. */
const PASS_PAUSE_MS = 100;
/** The mirror is not settled while it only has to wait this long for the last timer. */
const TIMER_WAIT_MS = 15_000;

/** What the steps of one round share. */
interface Round {
  readonly report: Report;
  /** The active cluster at the start of the round, and its timers after that. */
  readonly before: ClusterView;
  readonly pending: PendingTimers;
  readonly pass: Pass;
  readonly mirrors: ReadonlyMap<string, TopicMirror>;
  /** The topics that could not be mirrored in this round. */
  readonly failed: Set<string>;
}

/** How often the last message of an idle queue is read again, to detect a rollback. */
const VERIFY_INTERVAL_MS = 60_000;

/** Mirrors one active cluster to one standby. Calls must not overlap. */
export class Mirror {
  readonly #options: MirrorOptions;
  readonly #from: MirrorSide;
  readonly #to: MirrorSide;
  readonly #toAccept: Set<string>;
  /** The topics that the last round mirrored without an error. */
  #healthy: readonly string[] = [];
  #copied = 0;
  /** See `Pass.verified`. */
  readonly #verified = new Set<string>();
  #verifyAgainAtMs = 0;
  /** How long the last round took to list the timers. */
  listingMs = 0;

  /** @throws MqError CONFIG_INVALID */
  constructor(options: MirrorOptions) {
    const { name, from, to } = options;
    if (!/^\w{1,64}$/.test(name))
      throw new MqError(
        'CONFIG_INVALID',
        `the name of a mirror has up to 64 letters, digits and "_"; "${name}" is invalid`,
      );
    this.#options = options;
    this.#from = new MirrorSide('source', from);
    this.#to = new MirrorSide('target', to);
    this.#toAccept = new Set(options.acceptLoss);
  }

  /**
   * Copies what the active cluster has now, and syncs topics, consumer groups and offsets.
   *
   * @param isOver ends the copying of a large backlog early; the next round continues it
   * @throws MqError if a cluster does not respond; CONFIG_INVALID if both sides are the same cluster
   */
  async round(isOver: () => boolean = () => false): Promise<MirrorStatus> {
    const report = new Report();
    if (performance.now() >= this.#verifyAgainAtMs) {
      this.#verified.clear();
      this.#verifyAgainAtMs = performance.now() + VERIFY_INTERVAL_MS;
    }
    const before = await this.#connect();
    const { topics: wanted, retryGraceMs = 5_000 } = this.#options;
    const chosenGroups = groupsOf(wanted, before);
    const groups = await this.#putGroups(report, before, chosenGroups);
    const pending = await this.#listTimers(before, isOver);
    const pass = await this.#pass(true, isOver);
    const { active, standby } = pass;
    for (const name of new Set([...before.down, ...active.down]))
      report.waitFor(`broker group ${name} of the active cluster is down`);
    for (const name of wanted)
      if (!isChosen(name, [], null)) report.error(`the system topic ${name} cannot be mirrored`);
      else if (active.parts(name).length === 0)
        report.error(`the active cluster has no topic ${name}`);
    const copiedBefore = standby.topics.filter((topic) =>
      standby.parts(topic).some(({ copies }) => copies.some(({ name }) => name === pass.copyName)),
    );
    // Retries and dead letters come first, because consumer offsets wait for them.
    const topics = [...new Set([...active.topics, ...copiedBefore])]
      .filter((topic) => isChosen(topic, wanted, chosenGroups))
      .sort(
        (a, b) => Number(groupOfGroupTopic(a) === null) - Number(groupOfGroupTopic(b) === null),
      );
    const mirrors = new Map(topics.map((topic) => [topic, new TopicMirror(pass, topic)]));
    const round = { report, before, pending, pass, mirrors, failed: new Set<string>() };
    await this.#eachTopic(round, async (mirror) => {
      await mirror.run();
      await mirror.copyAttributes().catch((error: unknown) => {
        reportFailure(report, `the standby refuses the attributes of topic ${mirror.topic}`, error);
      });
      if (isRetryTopic(mirror.topic)) await copyRetryTimers(pass, mirror, pending, retryGraceMs);
      if (this.#toAccept.has(mirror.topic) && !isOver()) {
        await mirror.acceptLoss();
        this.#toAccept.delete(mirror.topic);
      }
      for (const part of mirror.parts) await this.#recordProgress(round, mirror, part);
    });
    this.#healthy = topics.filter((topic) => !round.failed.has(topic));
    await cancelRetryTimers(pass, [...mirrors.values()], pending);
    const offsetsBehind = await this.#moveOffsets(round, groups);
    return this.#status(round, offsetsBehind, await this.#from.fetchView(true));
  }

  /**
   * Copies new messages of the topics that the last round mirrored, until `isOver` returns true.
   * Errors are left to the next round, which meets and reports them.
   */
  async keepCopying(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const startedMs = performance.now();
      let describeMs = 0;
      try {
        const pass = await this.#pass(false, isOver);
        describeMs = performance.now() - startedMs;
        await each(this.#healthy, async (topic) => {
          const mirror = new TopicMirror(pass, topic);
          if (mirror.hasBegun && mirror.uncopied() > 0) await mirror.run();
        });
      } catch (error) {
        if (!isMqError(error)) throw error;
      }
      // Describing many topics is expensive, so it takes at most a fifth of the time.
      const resumeMs = startedMs + Math.max(PASS_PAUSE_MS, 5 * describeMs);
      while (!isOver() && performance.now() < resumeMs) await pause(PASS_PAUSE_MS / 4);
    }
  }

  /** Closes all connections. */
  close(): Promise<void> {
    this.#from.admin.close();
    this.#to.admin.close();
    return Promise.resolve();
  }

  /** Learns the addresses of both clusters, and returns a snapshot of the active one. */
  async #connect(): Promise<ClusterView> {
    const standby = await this.#to.fetchView(false);
    this.#to.adopt(standby);
    requireStandbyUp(standby);
    const active = await this.#from.fetchView(true);
    this.#from.adopt(active);
    const shared = this.#to.addresses.find((one) => this.#from.addresses.includes(one));
    if (shared === undefined) return active;
    throw new MqError(
      'CONFIG_INVALID',
      `${shared} is a broker of both sides: a mirror needs two clusters`,
    );
  }

  async #pass(withOffsets: boolean, isOver: () => boolean): Promise<Pass> {
    // The standby comes first, so that no progress is newer than the queue ends it is compared with.
    const standby = await this.#to.fetchView(false);
    requireStandbyUp(standby);
    return {
      copyName: `mirror-${this.#options.name}`,
      readerGroup: mirrorGroup(this.#options.name),
      from: this.#from.admin,
      to: this.#to.admin,
      active: await this.#from.fetchView(withOffsets),
      standby,
      isOver,
      verified: this.#verified,
      copied: (count) => (this.#copied += count),
    };
  }

  /** Listing millions of delayed messages takes seconds, so messages are copied meanwhile. */
  async #listTimers({ groups }: ClusterView, isOver: () => boolean): Promise<PendingTimers> {
    const pending = new PendingTimers();
    const startedMs = performance.now();
    let isListed = false;
    const listing = each(
      groups.filter(({ isDown }) => !isDown),
      async ({ brokerGroup }) =>
        pending.add(brokerGroup, await this.#from.admin.copies.listTimers({ brokerGroup })),
    );
    const ended = listing
      .catch(() => undefined)
      .then(() => {
        isListed = true;
        this.listingMs = performance.now() - startedMs;
      });
    await Promise.race([ended, pause(5 * PASS_PAUSE_MS, undefined, { ref: false })]);
    await this.keepCopying(() => isListed || isOver());
    await listing;
    return pending;
  }

  /**
   * Creates the mirror's own group at the active cluster, and the carried groups at the standby.
   * @returns the groups that the standby has
   */
  async #putGroups(
    report: Report,
    active: ClusterView,
    chosen: ReadonlySet<string> | null,
  ): Promise<ReadonlySet<string>> {
    const from = this.#from.admin.consumerGroups;
    const to = this.#to.admin.consumerGroups;
    const own = mirrorGroup(this.#options.name);
    if (active.groups.some((one) => !one.isDown && !one.groupCreatedIndexes.has(own)))
      await from.createOrUpdate({ name: own, fifo: false, maxAttempts: 1 });
    const targetGroups = new Map((await to.list()).map(({ group }) => [group.name, group]));
    const present = new Set<string>();
    for (const config of await from.configs()) {
      const { name } = config;
      if (isMirrorGroup(name) || chosen?.has(name) === false) continue;
      // A group that started at "last" on the standby would skip its backlog.
      const group = { ...config, consumeFrom: { kind: 'first' } } as const;
      const isSame = isDeepStrictEqual(group, {
        consumeFrom: group.consumeFrom,
        ...targetGroups.get(name),
      });
      try {
        if (!isSame) await to.createOrUpdate({ ...groupOptions.defaults, ...group });
        present.add(name);
      } catch (error) {
        reportFailure(report, `the standby refuses consumer group ${name}`, error);
      }
    }
    return present;
  }

  async #eachTopic(round: Round, work: (mirror: TopicMirror) => Promise<void>): Promise<void> {
    const { mirrors, failed, report } = round;
    await each(mirrors.values(), async (mirror) => {
      if (failed.has(mirror.topic)) return;
      try {
        await work(mirror);
      } catch (error) {
        failed.add(mirror.topic);
        reportFailure(report, `cannot mirror topic ${mirror.topic}`, error);
      }
    });
  }

  /**
   * Commits the progress as offsets of the mirror's group, which a decommission waits for. Before
   * that, it records at the standby whether the broker group may disappear.
   */
  async #recordProgress(
    { pass, pending }: Round,
    mirror: TopicMirror,
    part: TopicPart,
  ): Promise<void> {
    const { brokerGroup, generation, group, readers, queues } = part;
    const { topic } = mirror;
    const { from, readerGroup: consumerGroup } = pass;
    const waiting = part.openTransactions + pending.of(brokerGroup, topic).length;
    const isDrained = group.state !== 'active' && waiting + mirror.uncopied([part]) === 0;
    const offsets = [];
    for (const { queueId, minOffset, maxOffset } of queues) {
      const isAbandoned =
        group.state === 'left' &&
        readers.some(
          ({ group: name }) =>
            !isMirrorGroup(name) &&
            Math.max(minOffset, committedOffset(part, name, queueId) ?? 0) < maxOffset,
        );
      const end = !isDrained ? undefined : isAbandoned ? 'abandoned' : 'drained';
      await changeNote(mirror.copy!, sourceOf(part, queueId), { end });
      const offset = mirror.nextOffset(part, queueId);
      const committed = committedOffset(part, consumerGroup, queueId) ?? -1;
      if (group.state === 'left') continue;
      if (committed < offset) offsets.push({ queueId, offset });
      // The standby has lost the topic, so the decommission must wait for the new copies.
      if (committed > offset)
        await from.consumerGroups.resetOffsets({
          consumerGroup,
          topic,
          brokerGroup,
          queueId,
          target: { kind: 'offset', offset },
        });
    }
    if (offsets.length > 0)
      await from.copies.advanceOffsets({ brokerGroup, consumerGroup, topic, generation, offsets });
  }

  /** @returns the number of standby queues in which there is more to do */
  async #moveOffsets(round: Round, present: ReadonlySet<string>): Promise<number> {
    const { before, pending, pass, mirrors, failed } = round;
    const standby = await this.#to.fetchView(true);
    const isComplete = (topic: string): boolean =>
      !failed.has(topic) && (mirrors.get(topic)?.uncopied() ?? 0) === 0;
    const movable = new Set(
      [...present].filter(
        (name) => isComplete(retryTopic(name)) && isComplete(deadLetterTopic(name)),
      ),
    );
    let behind = 0;
    await this.#eachTopic(round, async (mirror) => {
      const sources = before.parts(mirror.topic);
      const targets = standby.parts(mirror.topic);
      if (mirror.copy === null || mirror.parts[0]?.topic.type === 'LITE') return;
      if (
        targets.some(
          (one) => mirror.copy!.targets.get(one.brokerGroup)?.generation !== one.generation,
        )
      )
        throw new MqError('PRECONDITION_FAILED', 'it changed at the standby during the round');
      const readers = [...sources, ...targets].flatMap((part) => part.readers);
      const groups = [...new Set(readers.map(({ group }) => group))].filter((one) =>
        movable.has(one),
      );
      const count = await new OffsetMirror({
        pass,
        mirror,
        sources,
        targets,
        pending,
        groups,
      }).run();
      behind += count;
    });
    return behind;
  }

  /** @param after a snapshot from the end of the round, so that a busy source is not caught up */
  #status(round: Round, offsetsBehind: number, after: ClusterView): MirrorStatus {
    const { report, before, pending, pass, mirrors, failed } = round;
    const lag = new Map<string, number>();
    const lost = new Map<string, number>();
    let lastDueMs = -Infinity;
    for (const name of after.down)
      report.waitFor(`broker group ${name} of the active cluster is down`);
    for (const [topic, mirror] of mirrors) {
      reportLosses(report, mirror, pass.active);
      reportLeftovers(report, mirror, before, pending);
      const uncopied = mirror.uncopied(after.parts(topic));
      lost.set(topic, mirror.lost);
      if (mirror.parts.length > 0 || mirror.lost > 0) lag.set(topic, uncopied + mirror.lost);
      if (failed.has(topic)) continue;
      if (uncopied > 0) report.isWaiting = true;
      if (!isDeepStrictEqual(offsetsOf(before, topic), offsetsOf(after, topic))) offsetsBehind++;
      for (const { brokerGroup } of mirror.parts)
        for (const { dueMs, clockOffsetMs } of pending.of(brokerGroup, topic))
          lastDueMs = Math.max(lastDueMs, dueMs + clockOffsetMs);
    }
    const { topics: wanted } = this.#options;
    const groups = groupsOf(wanted, after);
    const hasNewTopic = after.topics.some(
      (one) => !mirrors.has(one) && isChosen(one, wanted, groups),
    );
    const isDueSoon = lastDueMs > -Infinity && lastDueMs < Date.now() + TIMER_WAIT_MS;
    return {
      copied: this.#copied,
      lag: Object.fromEntries(lag),
      lost: Object.fromEntries(lost),
      offsetsBehind,
      skipped: [...mirrors.keys()].filter((topic) => after.parts(topic)[0]?.topic.type === 'LITE'),
      ...report.sentences,
      isSettled: !report.isWaiting && !hasNewTopic && !isDueSoon && offsetsBehind === 0,
    };
  }
}

function reportFailure(report: Report, what: string, error: unknown): void {
  if (!isMqError(error)) throw error;
  if (isTransient(error)) report.waitFor(`${what}: ${error.message}`);
  else report.error(`${what}: ${error.message}`);
}

/** The consumer offsets of a topic, without those of mirrors. */
function offsetsOf(view: ClusterView, topic: string): unknown {
  return view
    .parts(topic)
    .flatMap(({ readers }) => readers)
    .flatMap(({ group, epoch, offsets }) =>
      isMirrorGroup(group) ? [] : { group, epoch, offsets },
    );
}

function requireStandbyUp({ down }: ClusterView): void {
  if (down.length === 0) return;
  throw new MqError('HA_NOT_AVAILABLE', `broker group ${down.join(', ')} of the standby is down`);
}

import { isMqError, MqError } from '@raftmq/base';
import { type AdminClient, type BrokerGroupQueues, type PendingTimer } from '@raftmq/client';
import { decodeOrigin, storedOriginField } from '@raftmq/protocol';
import { TopicCopy } from '../copy/topic-copy.js';
import { compareTopic } from './compare-topic.js';
import { fingerprint } from './differences.js';
import { Report } from './report.js';
import { originKey, type SourceTopic } from './source.js';

const PROGRESS_INTERVAL_MS = 2_000;

export interface VerifierOptions {
  /** The cluster that holds the copies. */
  readonly admin: AdminClient;
  /** The name under which the copies were made. */
  readonly copyName: string;
  readonly signal: AbortSignal;
  /** Receives a line of progress every few seconds. */
  readonly onProgress: (line: string) => void;
}

/** Verifies the copies in one cluster, topic by topic, and collects the findings. */
export class Verifier {
  readonly report = new Report();
  readonly #options: VerifierOptions;
  readonly #timers: PendingTimers;
  #reportedAtMs = performance.now();

  constructor(options: VerifierOptions) {
    this.#options = options;
    this.#timers = new PendingTimers(options.admin);
  }

  /**
   * Compares one topic. A side that cannot be read becomes a finding.
   *
   * @param openSource is called after the target was described, so that the source has the original
   *   of every copy, and offsets that are at least as new
   * @throws MqError PRECONDITION_FAILED after the signal
   */
  async verify(
    topic: string,
    openSource: (copy: TopicCopy) => Promise<SourceTopic>,
  ): Promise<void> {
    const { admin, copyName: name, signal } = this.#options;
    const { report } = this;
    report.topics++;
    try {
      // Timers first: one that fires later is then found in its queue.
      const timers = await this.#readTimers(topic);
      const groups = await admin.copies.describe({ topic, withOffsets: true, confirmed: true });
      requireAll(groups, 'the target');
      if (groups.every(({ topics }) => topics.length === 0))
        return report.add(topic, 'missing-topic', {});
      const copy = new TopicCopy(admin, { name, topic }, groups);
      const timerPrints = new Map<string, string>();
      for (const { brokerGroup, stored, print } of timers) {
        const origin = copy.originOf(brokerGroup, stored);
        if (origin !== null) timerPrints.set(originKey(origin), print);
      }
      const source = await openSource(copy);
      const onRead = (): void => this.#onRead(topic);
      await compareTopic({ admin, copy, timerPrints, source, report, onRead });
    } catch (error) {
      if (!isMqError(error) || signal.aborted) throw error;
      report.add(topic, 'unreadable', { detail: error.message });
    }
  }

  async #readTimers(topic: string) {
    const timers = [];
    for await (const { brokerGroup, page } of this.#timers.read(topic))
      for (const { record } of page) {
        const stored = decodeOrigin(storedOriginField(record));
        if (stored !== null) timers.push({ brokerGroup, stored, print: fingerprint(record) });
      }
    return timers;
  }

  #onRead(topic: string): void {
    if (this.#options.signal.aborted)
      throw new MqError('PRECONDITION_FAILED', 'the verification was interrupted');
    if (performance.now() - this.#reportedAtMs < PROGRESS_INTERVAL_MS) return;
    this.#reportedAtMs = performance.now();
    this.#options.onProgress(`verifying ${topic}: ${this.report.compared} messages compared`);
  }
}

/** The pending timers of a cluster. They are listed once, because each listing reads all. */
export class PendingTimers {
  readonly #admin: AdminClient;
  #listed: Promise<ReadonlyMap<string, readonly PendingTimer[]>> | null = null;

  constructor(admin: AdminClient) {
    this.#admin = admin;
  }

  /** Yields those timers of a topic that are still pending. */
  async *read(topic: string): AsyncIterable<{
    readonly brokerGroup: string;
    readonly page: readonly { readonly id: number; readonly record: Buffer }[];
  }> {
    for (const [brokerGroup, timers] of await (this.#listed ??= this.#list())) {
      const names = timers.filter((timer) => timer.topic === topic);
      for await (const page of this.#admin.copies.readTimers(brokerGroup, names))
        yield { brokerGroup, page };
    }
  }

  async #list(): Promise<ReadonlyMap<string, readonly PendingTimer[]>> {
    const lists = new Map<string, readonly PendingTimer[]>();
    for (const { name: brokerGroup } of await this.#admin.brokerGroups.list())
      lists.set(brokerGroup, (await this.#admin.copies.listTimers({ brokerGroup })).timers);
    return lists;
  }
}

/** @throws MqError HA_NOT_AVAILABLE if a broker group that may hold messages is down */
export function requireAll(groups: readonly BrokerGroupQueues[], side: string): void {
  const down = groups.filter(({ isDown, state }) => isDown && state !== 'left');
  if (down.length === 0) return;
  const names = down.map(({ brokerGroup }) => brokerGroup).join(', ');
  throw new MqError('HA_NOT_AVAILABLE', `broker group ${names} of ${side} does not respond`);
}

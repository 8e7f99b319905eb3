import { setTimeout } from 'node:timers/promises';
import { type ErrorCode, isMqError, type MqError } from '@raftmq/base';
import { noTopic } from '@raftmq/protocol';
import { type AdminCalls, checkResult } from './admin-calls.js';
import { byStoreTime, DEFAULT_MAX_BODY_BYTES, foundMessage } from './found-message.js';
import { type FoundMessage, type SkippedBodies } from './message-model.js';
import { countSkipped } from './message-scan.js';
import { type BrokerGroupInfo } from './model.js';
import { leaderFirst } from './replica-view.js';

/** Options of `AdminClient.messages.tail`. */
export interface TailOptions {
  /** The topic to follow. */
  readonly topic: string;
  /**
   * The number of existing messages to yield first. Each broker group returns at most its
   * `maxQueryMessages`. Default: 0.
   */
  readonly last?: number;
  /** A tag expression. With a filter, `last` counts the messages that are examined. */
  readonly tag?: string | undefined;
  /** A SQL92 expression over the message properties. */
  readonly sql?: string | undefined;
  /** A SQL92 expression over the fields of a JSON body, as in `scan`. */
  readonly body?: string | undefined;
  /** Called after each poll in which the `body` filter skipped messages. */
  readonly onSkipped?: (skipped: SkippedBodies) => void;
  /** Truncates each body to this many bytes. Default: 4 MiB. */
  readonly maxBodyBytes?: number;
  /** Ends the iteration. */
  readonly signal: AbortSignal;
  /** Called when a broker group becomes unavailable. Polling continues; no message is skipped. */
  readonly onWaiting?: (brokerGroup: string, error: MqError) => void;
  /** Called when such a broker group responds again. */
  readonly onResumed?: (brokerGroup: string) => void;
}

const PAUSE_MS = 200;
const GROUPS_AGE_MAX_MS = 5_000;
const TRANSIENT = new Set<ErrorCode>(['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT', 'TOO_MANY_REQUESTS']);

/** Polls a topic on all broker groups. The offsets are kept here; brokers keep no state for it. */
export class MessageTail {
  readonly #calls: AdminCalls;
  readonly #options: TailOptions;
  /** The next offset of each queue, by broker group. Empty if the topic is not on that group. */
  readonly #offsets = new Map<string, readonly number[]>();
  readonly #unavailable = new Set<string>();
  #hasMore = false;

  constructor(calls: AdminCalls, options: TailOptions) {
    this.#calls = calls;
    this.#options = options;
  }

  async *messages(): AsyncIterable<FoundMessage> {
    const { topic, last = 0, signal } = this.#options;
    let groups = await this.#calls.brokerGroups();
    let groupsAtMs = performance.now();
    while (!signal.aborted) {
      const isFirst = this.#offsets.size === 0;
      this.#hasMore = false;
      const pages = await Promise.all(groups.map((group) => this.#next(group)));
      const exists = [...this.#offsets.values()].some((offsets) => offsets.length > 0);
      if (!exists && this.#unavailable.size === 0) throw noTopic(topic);
      const messages = pages.flat().sort(byStoreTime);
      yield* isFirst ? messages.slice(-last) : messages;
      if (!this.#hasMore) await setTimeout(PAUSE_MS);
      if (performance.now() - groupsAtMs < GROUPS_AGE_MAX_MS) continue;
      const known = new Set(groups.map(({ name }) => name));
      groups = await this.#calls.brokerGroups().catch(() => groups);
      groupsAtMs = performance.now();
      // A broker group that has just joined is read from its first message.
      for (const { name: group } of groups)
        if (!known.has(group) && !this.#offsets.has(group)) this.#offsets.set(group, []);
    }
  }

  async #next(info: BrokerGroupInfo): Promise<readonly FoundMessage[]> {
    const { topic, last = 0, maxBodyBytes = DEFAULT_MAX_BODY_BYTES, onWaiting } = this.#options;
    const { tag = '', sql = '', body, onSkipped } = this.#options;
    const { name: group } = info;
    const offsets = this.#offsets.get(group);
    const start =
      offsets === undefined
        ? { start: 'NEWEST', countMax: Math.max(1, last) }
        : { start: 'OFFSETS', offsets };
    const wasUnavailable = this.#unavailable.delete(group);
    try {
      const page = await this.#calls.unary(leaderFirst(info), 'ListMessages', {
        topic,
        queueId: -1,
        tag,
        sql,
        body,
        bodySizeMax: maxBodyBytes,
        ...start,
      });
      checkResult(page.result);
      const { skipped } = page.progress!;
      this.#offsets.set(group, page.nextOffsets);
      this.#hasMore ||= page.nextPosition > 0;
      if (offsets === undefined && last === 0) return [];
      if (skipped.length > 0) onSkipped?.(countSkipped(skipped));
      return page.messages.map((message) => foundMessage(message, group));
    } catch (error) {
      if (!isMqError(error)) throw error;
      if (error.code === 'TOPIC_NOT_FOUND') this.#offsets.set(group, []);
      else if (TRANSIENT.has(error.code)) this.#unavailable.add(group);
      else throw error;
      if (!wasUnavailable && this.#unavailable.has(group)) onWaiting?.(group, error);
      return [];
    } finally {
      if (wasUnavailable && !this.#unavailable.has(group)) this.#options.onResumed?.(group);
    }
  }
}

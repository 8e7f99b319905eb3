import { setTimeout } from 'node:timers/promises';
import { type ErrorCode, isMqError, type MqError } from '@raftmq/base';
import { noTopic } from '@raftmq/protocol';
import { type AdminCalls, checkResult } from './admin-calls.js';
import { byStoreTime, foundMessage, type WireMessages } from './message-admin.js';
import { type FoundMessage } from './message-model.js';
import { type GroupInfo } from './model.js';
import { leaderFirst } from './replica-view.js';

export interface TailInput {
  readonly topic: string;
  /** Messages from before that are given first; a broker group has `maxQueryMessages` of them at most. */
  readonly last: number;
  /** Bytes of each body. */
  readonly bodySizeMax: number;
  /** Ends it. */
  readonly signal: AbortSignal;
  /** A broker group has ceased to answer; it is asked again, and nothing is left out. */
  readonly onWaiting?: (brokerGroup: string, error: MqError) => void;
}

type Page = WireMessages & { readonly nextOffsets: readonly number[] };

const PAUSE_MS = 200;
const GROUPS_AGE_MAX_MS = 5_000;
const PASSING = new Set<ErrorCode>(['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT', 'TOO_MANY_REQUESTS']);

/** Follows a topic in all broker groups. Brokers keep nothing for it: where it stands is known here alone. */
export class MessageTail {
  readonly #calls: AdminCalls;
  readonly #input: TailInput;
  /** By broker group and queue; empty for one that does not have the topic. */
  readonly #offsets = new Map<string, readonly number[]>();
  readonly #silent = new Set<string>();
  #hasMore = false;

  constructor(calls: AdminCalls, input: TailInput) {
    this.#calls = calls;
    this.#input = input;
  }

  async *messages(): AsyncIterable<FoundMessage> {
    const { topic, last, signal } = this.#input;
    let groups = await this.#calls.knownGroups();
    let groupsAtMs = performance.now();
    while (!signal.aborted) {
      const isFirst = this.#offsets.size === 0;
      this.#hasMore = false;
      const pages = await Promise.all(groups.map((group) => this.#next(group)));
      const isThere = [...this.#offsets.values()].some((offsets) => offsets.length > 0);
      if (!isThere && this.#silent.size === 0) throw noTopic(topic);
      const messages = pages.flat().sort(byStoreTime);
      yield* isFirst ? messages.slice(-last) : messages;
      if (!this.#hasMore) await setTimeout(PAUSE_MS);
      if (performance.now() - groupsAtMs < GROUPS_AGE_MAX_MS) continue;
      const known = new Set(groups.map(({ group }) => group));
      groups = await this.#calls.knownGroups().catch(() => groups);
      groupsAtMs = performance.now();
      // All is new in one that has joined.
      for (const { group } of groups)
        if (!known.has(group) && !this.#offsets.has(group)) this.#offsets.set(group, []);
    }
  }

  async #next(info: GroupInfo): Promise<readonly FoundMessage[]> {
    const { topic, last, bodySizeMax, onWaiting } = this.#input;
    const { group } = info;
    const offsets = this.#offsets.get(group);
    const start =
      offsets === undefined
        ? { start: 'NEWEST', countMax: Math.max(1, last) }
        : { start: 'OFFSETS', offsets };
    const request = { topic, queueId: -1, bodySizeMax, ...start };
    const wasSilent = this.#silent.delete(group);
    try {
      const page = await this.#calls.unary<Page>(leaderFirst(info), 'ListMessages', request);
      checkResult(page.result);
      this.#offsets.set(group, page.nextOffsets);
      this.#hasMore ||= page.nextPosition > 0;
      if (offsets === undefined && last === 0) return [];
      return page.messages.map((message) => foundMessage(message, group));
    } catch (error) {
      if (!isMqError(error)) throw error;
      if (error.code === 'TOPIC_NOT_FOUND') this.#offsets.set(group, []);
      else if (PASSING.has(error.code)) this.#silent.add(group);
      else throw error;
      if (!wasSilent && this.#silent.has(group)) onWaiting?.(group, error);
      return [];
    }
  }
}

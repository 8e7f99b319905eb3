import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  resultError,
} from './admin-calls.js';
import { decodeCursor, encodeCursor } from './cursor.js';
import {
  type DeadLetterCount,
  type DeadLetterCounts,
  type DeadLetterPage,
  type DeadLetterReason,
  type DeadLetterReasons,
  type DeadLetterRef,
  type DeadLetterSelection,
  type DiscardResult,
} from './dead-letter-model.js';
import { QUERY_TIMEOUT_MS } from './found-message.js';
import { type DeadLetterInfo, type ResendOutcome } from './model.js';

/** Options of {@link DeadLettersApi.list}. */
export interface ListDeadLettersOptions extends DeadLetterSelection {
  /** The consumer group whose dead-letter queue is read. */
  readonly consumerGroup: string;
  /** Reads this broker group only. Default: all broker groups. */
  readonly brokerGroup?: string | undefined;
}

/** Options of {@link DeadLettersApi.page}. To continue, repeat them with `cursor`. */
export interface PageDeadLettersOptions extends ListDeadLettersOptions {
  /** Maximum dead letters per page, up to 256. Default: 256. */
  readonly count?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** Options of {@link DeadLettersApi.resend}. */
export interface ResendDeadLettersOptions {
  /** The consumer group that owns the dead-letter queue. */
  readonly consumerGroup: string;
  /** The broker group that stores the dead letters. */
  readonly brokerGroup: string;
  /** The `queueOffset` of each dead letter. */
  readonly offsets: readonly number[];
  /**
   * Sends the messages to their original topics, so that every consumer group receives them again.
   * Default: false; only `consumerGroup` receives them.
   */
  readonly toTopic?: boolean | undefined;
}

const LETTERS_PER_PAGE = 256;
const CHANGES_PER_CALL = 64;

/** Reads, resends and discards dead letters. Available as `AdminClient.deadLetters`. */
export class DeadLettersApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Counts the dead letters of every consumer group that the caller may read. */
  async counts(): Promise<DeadLetterCounts> {
    const { responses, missing } = await this.#calls.gather('CountDeadLetters', {});
    const groups = new Map<string, DeadLetterCount>();
    for (const one of responses.flatMap(({ response }) => response.groups)) {
      const known = groups.get(one.group);
      const oldestMs = Math.min(
        known?.oldestWaitingMs ?? Infinity,
        one.oldestWaitingMs || Infinity,
      );
      groups.set(one.group, {
        consumerGroup: one.group,
        total: (known?.total ?? 0) + one.total,
        waiting: (known?.waiting ?? 0) + one.waiting,
        discarded: (known?.discarded ?? 0) + one.discarded,
        oldestWaitingMs: oldestMs === Infinity ? null : oldestMs,
        newestMs: Math.max(known?.newestMs ?? 0, one.newestMs) || null,
      });
    }
    const sorted = [...groups.values()].sort(
      (a, b) => b.waiting - a.waiting || (a.consumerGroup < b.consumerGroup ? -1 : 1),
    );
    return { groups: sorted, missing };
  }

  /**
   * Counts the dead letters of a consumer group that were not resent or discarded, by reason and topic.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async reasons(consumerGroup: string): Promise<DeadLetterReasons> {
    const { responses, missing } = await this.#calls.gather(
      'CountDeadLetterReasons',
      { group: consumerGroup },
      { notFound: 'CONSUMER_GROUP_NOT_FOUND', timeoutMs: QUERY_TIMEOUT_MS },
    );
    const reasons = new Map<string, DeadLetterReason>();
    for (const one of responses.flatMap(({ response }) => response.reasons)) {
      const key = `${one.originTopic} ${one.reason}`;
      const known = reasons.get(key) ?? { ...one, count: 0 };
      reasons.set(key, {
        ...one,
        count: known.count + one.count,
        oldestMs: Math.min(known.oldestMs, one.oldestMs),
        newestMs: Math.max(known.newestMs, one.newestMs),
      });
    }
    return {
      reasons: [...reasons.values()].sort((a, b) => b.count - a.count),
      uncounted: responses.reduce((total, { response }) => total + response.uncounted, 0),
      missing,
    };
  }

  /**
   * Returns one page of a consumer group's dead letters from the broker groups that respond.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async page(options: PageDeadLettersOptions): Promise<DeadLetterPage> {
    const { brokerGroup } = options;
    const countMax = Math.min(options.count ?? LETTERS_PER_PAGE, LETTERS_PER_PAGE);
    const positions = decodeCursor(options.cursor);
    const { responses, missing } = await this.#calls.gather(
      'ListDeadLetters',
      (name) => ({ ...listRequest(options), fromOffset: positions.get(name)?.[0], countMax }),
      { brokerGroup, notFound: 'CONSUMER_GROUP_NOT_FOUND', timeoutMs: QUERY_TIMEOUT_MS },
    );
    const letters = responses
      .flatMap(({ brokerGroup: name, response }) => lettersOf(name, response))
      .sort((a, b) => a.storedMs - b.storedMs);
    const surplus = letters.splice(countMax);
    let isLast = true;
    for (const { brokerGroup: name, response } of responses) {
      const first = surplus.find((letter) => letter.brokerGroup === name);
      const offset = first?.queueOffset ?? response.nextOffset;
      positions.set(name, [offset]);
      isLast &&= offset >= response.endOffset;
    }
    return { letters, cursor: isLast ? null : encodeCursor(positions), missing };
  }

  /**
   * Iterates over the dead letters of a consumer group, by broker group and oldest first. Pages are
   * fetched as the iteration proceeds.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`; `HA_NOT_AVAILABLE` if a broker group is down
   */
  async *list(options: ListDeadLettersOptions): AsyncIterable<DeadLetterInfo> {
    const request = { ...listRequest(options), countMax: LETTERS_PER_PAGE };
    const firstPages = await this.#calls.broadcast('ListDeadLetters', request, {
      brokerGroup: options.brokerGroup,
      notFound: 'CONSUMER_GROUP_NOT_FOUND',
    });
    for (const { brokerGroup, response } of firstPages) {
      for (let page = response; ;) {
        yield* lettersOf(brokerGroup, page);
        const fromOffset = page.nextOffset;
        if (fromOffset >= page.endOffset) break;
        page = await this.#calls.call(brokerGroup, 'ListDeadLetters', { ...request, fromOffset });
      }
    }
  }

  /**
   * Returns the dead letters at these offsets in ascending order, without those that do not exist.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async get(
    options: Omit<ResendDeadLettersOptions, 'toTopic'>,
  ): Promise<readonly DeadLetterInfo[]> {
    const { consumerGroup: group, brokerGroup } = options;
    const owner = await this.#calls.brokerGroup(brokerGroup);
    const wanted = new Set(options.offsets);
    const letters: DeadLetterInfo[] = [];
    for (let left = [...wanted].sort((a, b) => a - b); left.length > 0;) {
      const fromOffset = left[0]!;
      const countMax =
        left.findLast((offset) => offset < fromOffset + LETTERS_PER_PAGE)! - fromOffset + 1;
      const page = await this.#calls.call(owner, 'ListDeadLetters', {
        group,
        fromOffset,
        countMax,
      });
      for (const letter of page.letters)
        if (wanted.has(letter.queueOffset)) letters.push({ brokerGroup, ...letter });
      left = left.filter((offset) => offset >= page.nextOffset && offset < page.endOffset);
    }
    return letters;
  }

  /**
   * Resends exact copies of dead letters to the consumer group that failed to process them, with a
   * full set of attempts. The call is idempotent: a dead letter that was already resent is skipped.
   * @returns one outcome per offset, in the same order. An outcome has an error if the message's
   *   topic or the consumer group no longer exists.
   */
  async resend(options: ResendDeadLettersOptions): Promise<readonly ResendOutcome[]> {
    const { consumerGroup, brokerGroup, offsets, toTopic = false } = options;
    const owner = await this.#calls.brokerGroup(brokerGroup);
    const outcomes: ResendOutcome[] = [];
    for (let at = 0; at < offsets.length; at += CHANGES_PER_CALL) {
      const response = await this.#calls.call(owner, 'ResendDeadLetters', {
        group: consumerGroup,
        offsets: offsets.slice(at, at + CHANGES_PER_CALL),
        toTopic,
      });
      for (const { queueOffset, code, message, sent } of response.outcomes)
        outcomes.push({ queueOffset, error: resultError({ code, message }), sent });
    }
    return outcomes;
  }

  /**
   * Discards exactly these dead letters: they no longer count as waiting, and cannot be resent. They
   * stay in the dead-letter topic until retention deletes them. If the call throws, some of them may
   * be discarded; you can safely repeat it.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`; `HA_NOT_AVAILABLE` if a broker group is down
   */
  async discard(consumerGroup: string, letters: readonly DeadLetterRef[]): Promise<DiscardResult> {
    const failures: DiscardResult['failures'][number][] = [];
    let discarded = 0;
    for (const name of new Set(letters.map(({ brokerGroup }) => brokerGroup))) {
      const owner = await this.#calls.brokerGroup(name);
      const own = letters
        .filter(({ brokerGroup }) => brokerGroup === name)
        .map(({ queueOffset, messageId }) => ({ queueOffset, messageId }));
      for (let at = 0; at < own.length; at += CHANGES_PER_CALL) {
        const { outcomes } = await this.#calls.call(owner, 'DiscardDeadLetters', {
          group: consumerGroup,
          letters: own.slice(at, at + CHANGES_PER_CALL),
        });
        for (const [i, outcome] of outcomes.entries()) {
          if (outcome.discarded) discarded++;
          else if (resultError(outcome) !== null)
            failures.push({ messageId: own[at + i]!.messageId, message: outcome.message });
        }
      }
    }
    return { discarded, discardedBefore: letters.length - discarded - failures.length, failures };
  }
}

function listRequest(options: ListDeadLettersOptions): AdminRequest<'ListDeadLetters'> {
  const { consumerGroup: group, reason, topic, fromMs, throughMs, waitingOnly } = options;
  if (![reason, topic, fromMs, throughMs, waitingOnly].some(Boolean)) return { group };
  return { group, selection: { reason, originTopic: topic, fromMs, throughMs, waitingOnly } };
}

function lettersOf(
  brokerGroup: string,
  { letters }: AdminResponse<'ListDeadLetters'>,
): DeadLetterInfo[] {
  return letters.map((letter) => ({ brokerGroup, ...letter }));
}

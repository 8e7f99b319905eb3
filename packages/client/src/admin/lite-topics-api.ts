import { type AdminCalls } from './admin-calls.js';
import { QUERY_TIMEOUT_MS } from './found-message.js';
import { type MissingBrokerGroup } from './model.js';

/** A lite topic on one broker group. */
export interface LiteTopicInfo {
  /** The name of the lite topic. */
  readonly name: string;
  /** The broker group. */
  readonly brokerGroup: string;
  /** The queue of the parent topic that has the messages. */
  readonly queueId: number;
  /** The number of messages stored since the lite topic was created. */
  readonly messages: number;
  /** The store time of the newest message, or the creation time, in Unix milliseconds. */
  readonly lastActiveMs: number;
  /** The number of subscribed clients. */
  readonly subscribers: number;
}

/** Options of {@link LiteTopicsApi.list}. */
export interface ListLiteTopicsOptions {
  /** The parent topic, of type `LITE`. */
  readonly topic: string;
  /** Lists only the names that start with this text. */
  readonly prefix?: string | undefined;
  /** Lists only the names that sort after this one: the last name of the previous page. */
  readonly after?: string | undefined;
  /** Maximum number of names, up to 1,000. Default: 1,000. */
  readonly count?: number | undefined;
}

/** One page of lite topics. */
export interface LiteTopicPage {
  /** Ordered by name, with one entry for each broker group that has the lite topic. */
  readonly liteTopics: readonly LiteTopicInfo[];
  /** The number of entries on all pages. */
  readonly total: number;
  /** Whether more names follow. */
  readonly more: boolean;
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

const PAGE_MAX = 1_000;

/** Lists lite topics. Available as `AdminClient.liteTopics`. */
export class LiteTopicsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Lists the lite topics of a parent topic.
   * @throws MqError `TOPIC_NOT_FOUND`; `BAD_REQUEST` if the topic is not of type `LITE`
   */
  async list({ topic, prefix, after, count }: ListLiteTopicsOptions): Promise<LiteTopicPage> {
    const countMax = Math.min(count ?? PAGE_MAX, PAGE_MAX);
    const { responses, missing } = await this.#calls.gather(
      'ListLiteTopics',
      { topic, prefix, after, countMax },
      { notFound: 'TOPIC_NOT_FOUND', timeoutMs: QUERY_TIMEOUT_MS },
    );
    const all = responses
      .flatMap(({ brokerGroup, response }) =>
        response.liteTopics.map((one) => ({ brokerGroup, ...one })),
      )
      .sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name));
    const names = new Set([...new Set(all.map(({ name }) => name))].slice(0, countMax));
    const liteTopics = all.filter(({ name }) => names.has(name));
    return {
      liteTopics,
      total: responses.reduce((total, { response }) => total + response.total, 0),
      more: liteTopics.length < all.length || responses.some(({ response }) => response.more),
      missing,
    };
  }
}

import { type ShareUser, type Slicer, type UserShares } from '@raftmq/base';
import { type LiteTable } from '../../state/lite/lite-table.js';
import { BucketShares, whileCharged } from '../common/bucket-shares.js';

/** `maxLiteTopics` applies to each parent topic, so a low value does not lower the total. */
const TOTAL_MIN = 1_000_000;
const SUBSCRIPTIONS_PER_TOPIC = 2;

/** Each user's lite topics and subscriptions at this leader, with one bucket per parent topic. */
export class LiteShares {
  readonly userShares: readonly UserShares[];
  readonly #lite: LiteTable;
  readonly #topics: BucketShares<string>;
  readonly #subscriptions: BucketShares<string>;

  constructor(lite: LiteTable, settings: { readonly maxLiteTopics: number }) {
    const limit = (): number => Math.max(TOTAL_MIN, settings.maxLiteTopics);
    this.#lite = lite;
    this.#topics = new BucketShares(
      {
        name: 'lite_topics',
        unit: 'lite topics',
        remedy: 'let idle lite topics expire, or raise the setting maxLiteTopics',
        limit,
        used: () => lite.totals.topics,
      },
      (topic) => lite.count(topic),
    );
    this.#subscriptions = new BucketShares(
      {
        name: 'lite_subscriptions',
        unit: 'lite subscriptions',
        remedy: 'unsubscribe from some, or raise the setting maxLiteTopics',
        limit: () => SUBSCRIPTIONS_PER_TOPIC * limit(),
        used: () => lite.totals.subscriptions,
      },
      (topic) => lite.subscriptionCount(topic),
    );
    this.userShares = [this.#topics.userShares, this.#subscriptions.userShares];
    lite.onShrunk.add((topic) => {
      this.#topics.shrunk(topic);
      this.#subscriptions.shrunk(topic);
    });
  }

  /**
   * Counts what `propose` adds to a parent topic.
   * @param names the lite topics that it uses, of which only the missing ones count; or the result
   *   of {@link countMissing}
   * @param subscriptions by how much it raises `LiteTable.subscriptionCount`
   * @throws MqError TOO_MANY_REQUESTS at the user's share, without calling `propose`
   */
  admit<T>(
    user: ShareUser,
    topic: string,
    names: readonly string[] | number,
    subscriptions: number,
    propose: () => Promise<T>,
  ): Promise<T> {
    if (user === null) return propose();
    const missing =
      typeof names === 'number'
        ? names
        : new Set(names.filter((name) => !this.#lite.byName(topic, name))).size;
    this.#topics.userShares.check(user, missing);
    this.#subscriptions.userShares.check(user, subscriptions);
    return whileCharged(
      [
        this.#topics.charge(user, topic, missing),
        this.#subscriptions.charge(user, topic, subscriptions),
      ],
      propose,
    );
  }

  /** The number of lite topics that a large send would create. */
  async countMissing(topic: string, names: readonly string[], slicer: Slicer): Promise<number> {
    const missing = new Set<string>();
    await slicer.each(names, (name) => this.#lite.byName(topic, name) ?? missing.add(name));
    return missing.size;
  }

  clear(): void {
    this.#topics.clear();
    this.#subscriptions.clear();
  }
}

import { UserShares, type ShareUser } from '@raftmq/base';
import { groupOfGroupTopic } from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { topicsOfGroup } from './group-behavior.js';

const NOTHING = (): void => undefined;

/** The owners of topics or of groups. A name has its owner while it exists or is reserved. */
class Owners {
  readonly shares: UserShares;
  readonly #rows: ReadonlyMap<string, unknown>;
  readonly #owners = new Map<string, { readonly user: string; reservations: number }>();
  /** The reserved names that do not exist. */
  readonly #missing = new Set<string>();

  constructor(table: UserShares['table'], rows: ReadonlyMap<string, unknown>) {
    this.shares = new UserShares({ ...table, used: () => rows.size + this.#missing.size });
    this.#rows = rows;
  }

  isCounted(name: string): boolean {
    return this.#rows.has(name) || this.#owners.has(name);
  }

  /** @returns the function that ends the reservation */
  reserve(name: string, user: string): () => void {
    const owner = this.#owners.get(name) ?? { user, reservations: 0 };
    if (!this.#owners.has(name)) this.shares.add(user, 1);
    this.#owners.set(name, owner);
    owner.reservations++;
    this.changed(name);
    return () => {
      owner.reservations--;
      this.changed(name);
    };
  }

  /** Call it after a name was created or deleted. */
  changed(name: string): void {
    const owner = this.#owners.get(name);
    if (owner === undefined) return;
    this.#missing.delete(name);
    if (this.#rows.has(name)) return;
    if (owner.reservations > 0) {
      this.#missing.add(name);
      return;
    }
    this.#owners.delete(name);
    this.shares.add(owner.user, -1);
  }

  clear(): void {
    this.#owners.clear();
    this.#missing.clear();
    this.shares.clear();
  }
}

/**
 * The topics and consumer groups that each user has created at this leader. A group reserves its
 * retry and dead-letter topics from the start, because a share must not refuse them later.
 */
export class NameShares {
  readonly userShares: readonly UserShares[];
  readonly #tables: Tables;
  readonly #topics: Owners;
  readonly #groups: Owners;
  /** Ends the reservations of each group's topics. */
  readonly #groupTopics = new Map<string, readonly (() => void)[]>();

  constructor(tables: Tables, maxTopics: () => number, maxGroups: () => number) {
    this.#tables = tables;
    this.#topics = new Owners(
      {
        name: 'topics',
        unit: 'topics (including two for each consumer group)',
        remedy: 'delete unused topics and consumer groups, or raise the setting maxTopics',
        limit: maxTopics,
      },
      tables.topics,
    );
    this.#groups = new Owners(
      {
        name: 'consumer_groups',
        unit: 'consumer groups',
        remedy: 'delete unused consumer groups, or raise the setting maxAutoCreatedGroups',
        // 0 turns automatic creation off, so that there is nothing to protect.
        limit: () => maxGroups() || Infinity,
      },
      tables.groups,
    );
    this.userShares = [this.#topics.shares, this.#groups.shares];
    tables.onTopicPut.add((name) => this.topicChanged(name));
  }

  /**
   * Counts a topic for its creator, unless it exists.
   * @returns the function to call once, when the creation has succeeded or failed
   * @throws MqError TOO_MANY_REQUESTS at the user's share
   */
  reserveTopic(name: string, user: ShareUser): () => void {
    const { topics, groups } = this.#tables;
    if (user === null || topics.has(name) || groups.has(groupOfGroupTopic(name) ?? ''))
      return NOTHING;
    if (!this.#topics.isCounted(name)) this.#topics.shares.check(user);
    return this.#topics.reserve(name, user);
  }

  /** Like {@link reserveTopic}. */
  reserveGroup(name: string, user: ShareUser): () => void {
    if (user === null || this.#tables.groups.has(name)) return NOTHING;
    if (!this.#groupTopics.has(name)) {
      const topics = topicsOfGroup(name);
      this.#groups.shares.check(user);
      this.#topics.shares.check(user, topics.filter((one) => !this.#topics.isCounted(one)).length);
      this.#groupTopics.set(
        name,
        topics.map((one) => this.#topics.reserve(one, user)),
      );
    }
    const release = this.#groups.reserve(name, user);
    return () => {
      release();
      this.groupChanged(name);
    };
  }

  topicChanged(name: string): void {
    this.#topics.changed(name);
  }

  groupChanged(name: string): void {
    this.#groups.changed(name);
    if (this.#groups.isCounted(name)) return;
    for (const release of this.#groupTopics.get(name) ?? []) release();
    this.#groupTopics.delete(name);
  }

  /** Forgets all users, when leadership ends. */
  clear(): void {
    this.#topics.clear();
    this.#groups.clear();
    this.#groupTopics.clear();
  }
}

import { MqError, UserShares, type ShareUser } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import { groupOfGroupTopic } from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { topicsOfGroup } from './group-behavior.js';

const NOTHING = (): void => undefined;
/** The limit on deleted consumer groups whose offsets are retained. */
export const RETAINED_GROUPS_MAX = 10_000;
/** The limit on pairs of a consumer group and a topic that have a consume mode. */
const MODES_MAX = 100_000;

type Names = Pick<ReadonlySet<string>, 'has' | 'size'>;

/** The owners of the rows of one table. A name has its owner while it exists or is reserved. */
class Owners {
  readonly shares: UserShares;
  readonly #rows: Names;
  readonly #owners = new Map<string, { readonly user: string; reservations: number }>();
  /** The reserved names that do not exist. */
  readonly #missing = new Set<string>();

  constructor(table: UserShares['table'], rows: Names) {
    this.shares = new UserShares({ ...table, used: () => rows.size + this.#missing.size });
    this.#rows = rows;
  }

  isCounted(name: string): boolean {
    return this.#rows.has(name) || this.#owners.has(name);
  }

  /**
   * Reserves a name that does not exist, within the user's share.
   * @throws MqError TOO_MANY_REQUESTS
   */
  admit(name: string, user: ShareUser): () => void {
    if (user === null || this.#rows.has(name)) return NOTHING;
    if (!this.isCounted(name)) this.shares.check(user);
    return this.reserve(name, user);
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

  /** For a table that does not report its changes. */
  recount(): void {
    for (const name of this.#owners.keys()) this.changed(name);
  }

  clear(): void {
    this.#owners.clear();
    this.#missing.clear();
    this.shares.clear();
  }
}

/**
 * The topics, consumer groups, consume modes and retained offsets that each user has created at this
 * leader. A group reserves its retry and dead-letter topics from the start, because a share must not refuse them later.
 */
export class NameShares {
  readonly userShares: readonly UserShares[];
  readonly #tables: Tables;
  readonly #topics: Owners;
  readonly #groups: Owners;
  readonly #retained: Owners;
  readonly #modes: Owners;
  readonly #modeKeys = new Set<string>();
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
    this.#retained = new Owners(
      {
        name: 'retained_offsets',
        unit: 'deleted consumer groups with retained offsets',
        remedy: 'delete consumer groups with their offsets (cleanOffset, or -r true)',
        limit: () => RETAINED_GROUPS_MAX,
        expire: () => this.#retained.recount(),
      },
      tables.retainedOffsets,
    );
    this.#modes = new Owners(
      {
        name: 'consume_modes',
        unit: 'consume modes',
        remedy: 'delete unused consumer groups that have one',
        limit: () => MODES_MAX,
      },
      this.#modeKeys,
    );
    this.userShares = [this.#topics, this.#groups, this.#retained, this.#modes].map(
      ({ shares }) => shares,
    );
    const modeChanged = (group: string, topic: string): void => {
      const key = METADATA.key('mode', group, topic);
      if (tables.metadata.value(key) === null) this.#modeKeys.delete(key);
      else this.#modeKeys.add(key);
      this.#modes.changed(key);
    };
    tables.metadata.watchKind('mode', modeChanged);
    for (const { path } of tables.metadata.current('mode')) modeChanged(...path);
    tables.onTopicPut.add((name) => this.topicChanged(name));
  }

  /**
   * Counts a topic for its creator, unless it exists.
   * @returns the function to call once, when the creation has succeeded or failed
   * @throws MqError TOO_MANY_REQUESTS at the user's share
   */
  reserveTopic(name: string, user: ShareUser): () => void {
    if (this.#tables.groups.has(groupOfGroupTopic(name) ?? '')) return NOTHING;
    return this.#topics.admit(name, user);
  }

  /** Like {@link reserveTopic}, for the offsets that a deleted consumer group leaves. */
  reserveRetainedOffsets(group: string, user: ShareUser): () => void {
    if (!this.#retained.shares.allows(user)) this.#retained.recount();
    return this.#retained.admit(group, user);
  }

  /** Like {@link reserveTopic}, and also throws at the limit for all users. */
  reserveMode(group: string, topic: string, user: ShareUser): () => void {
    const key = METADATA.key('mode', group, topic);
    const { limit, remedy } = this.#modes.shares.table;
    if (!this.#modeKeys.has(key) && this.#modeKeys.size >= limit())
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${limit()} consume modes are set, which is the limit; ${remedy}`,
      );
    return this.#modes.admit(key, user);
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
    this.#retained.clear();
    this.#modes.clear();
    this.#groupTopics.clear();
  }
}

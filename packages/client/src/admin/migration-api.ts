import { type ClusterMigration, type MigrationLease, type TopicMigration } from '@raftmq/protocol';
import { type AdminCalls } from './admin-calls.js';
import { type MissingBrokerGroup } from './model.js';

/** The result of {@link MigrationApi.get}. */
export interface MigrationState {
  /** null if the cluster has not joined an Apache RocketMQ cluster. */
  readonly cluster: ClusterMigration | null;
  /** The topics that have been switched at least once, ordered by name. */
  readonly topics: readonly TopicMigration[];
  /** null before the first command. */
  readonly lease: MigrationLease | null;
  /** Whether a command holds the lease, and keeps renewing it. */
  readonly isLeased: boolean;
  /** The broker groups that have not yet received the latest change. */
  readonly behind: readonly string[];
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

const TOPICS_PER_CALL = 64;

/**
 * The stored progress of a migration from a running Apache RocketMQ cluster. Available as
 * `AdminClient.migration`. Change it through `raftmq migrate`, which also changes the old brokers
 * and waits for the clients.
 */
export class MigrationApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Returns the progress as the first broker group that responds has it. */
  async get(): Promise<MigrationState> {
    const { responses, missing } = await this.#calls.gather('GetMigration', {});
    const states = responses.map(({ response: { cluster, topics } }) => ({
      cluster: cluster ?? null,
      topics: (topics as TopicMigration[]).toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    }));
    const [first, ...others] = states.map((state) => JSON.stringify(state));
    const behind = others.flatMap((one, i) => (one === first ? [] : responses[i + 1]!.brokerGroup));
    const { lease = null, isLeased } = responses[0]!.response;
    return { ...states[0]!, lease, isLeased, behind, missing };
  }

  /**
   * Stores the next revision of the lease, of the cluster's record, and of the records of topics.
   * @throws MqError `PRECONDITION_FAILED` if a revision does not follow the stored one, or
   *   `HA_NOT_AVAILABLE` if the first broker group is down
   */
  async put(changes: {
    readonly lease?: Omit<MigrationLease, 'changedAtMs'>;
    readonly cluster?: ClusterMigration;
    readonly topics?: readonly Omit<TopicMigration, 'changedAtMs'>[];
  }): Promise<void> {
    const { lease, cluster, topics = [] } = changes;
    // One broker group orders all changes.
    const [first] = await this.#calls.brokerGroups();
    if (lease !== undefined) await this.#calls.call(first!, 'PutMigration', { lease });
    if (cluster !== undefined) await this.#calls.call(first!, 'PutMigration', { cluster });
    for (let at = 0; at < topics.length; at += TOPICS_PER_CALL)
      await this.#calls.call(first!, 'PutMigration', {
        topics: topics.slice(at, at + TOPICS_PER_CALL),
      });
  }

  /** Deletes the progress. The brokers then leave the NameServers that are not in `namesrvAddr`. */
  async end(): Promise<void> {
    const [first] = await this.#calls.brokerGroups();
    await this.#calls.call(first!, 'PutMigration', { end: true });
  }
}

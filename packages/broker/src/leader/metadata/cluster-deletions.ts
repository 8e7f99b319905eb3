/*
 * Deletes a topic or a consumer group in a cluster with several broker groups (ADR 0014).
 *
 * Invariants: every broker group has seen the version of a tombstone before it is written, so
 * whatever one of them creates afterward is newer. A deletion succeeds only when all have it.
 */

import { MqError } from '@raftmq/base';
import {
  deletionVersion,
  isNewer,
  isSameVersion,
  METADATA,
  metadataEntry,
  type MetadataRecord,
  retainsOffsets,
} from '@raftmq/broker-store/schema';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type ClusterMetadata } from './cluster-metadata.js';
import { topicsOfGroup } from './group-behavior.js';

interface OtherBrokerGroups {
  readonly exist: () => boolean;
  /** Sends records to all of them, and returns the names of those that did not commit them. */
  readonly send: (records: readonly MetadataRecord[]) => Promise<readonly string[]>;
}

export class ClusterDeletions {
  readonly #cluster: ClusterMetadata;
  readonly #others: OtherBrokerGroups;

  constructor(cluster: ClusterMetadata, others: OtherBrokerGroups) {
    this.#cluster = cluster;
    this.#others = others;
  }

  /** Whether a deletion concerns other broker groups. */
  get isNeeded(): boolean {
    return this.#cluster.table.isOpen && this.#others.exist();
  }

  /** @throws MqError PRECONDITION_FAILED if a broker group does not respond, or a change wins */
  async delete(kind: 'topic' | 'group', name: string, retainOffsets: boolean): Promise<void> {
    const { table } = this.#cluster;
    const key = METADATA.key(kind, name);
    const previous = table.lastDeletion(key);
    const reserved = newRecord(table, ...metadataEntry('clock', [table.brokerGroup], false));
    await this.#cluster.merge([reserved], 0);
    await this.#requireAll([reserved], `${kind} ${name} was not deleted`);

    const version = deletionVersion(reserved.version, retainOffsets);
    const topics = kind === 'group' && !retainOffsets ? topicsOfGroup(name) : [];
    const owned = topics.map((topic) => METADATA.key('topic', topic));
    // A concurrent update at another broker group can replace the first tombstone of a topic, after
    // some broker groups have already deleted their queues.
    const keys = kind === 'topic' ? [key, METADATA.key('deleted', name)] : [key];
    const tombstones = [...keys, ...owned.filter((one) => table.row(one) !== undefined)].map(
      (one) => ({
        key: one,
        version,
        deletion: table.row(one)?.record.deletion ?? null,
        value: null,
      }),
    );
    if (isNewer(version, table.row(key)?.record.version ?? null))
      await this.#cluster.publish(tombstones);
    // A concurrent deletion is as good as this one, unless it has retained the offsets.
    const last = table.lastDeletion(key);
    if (isSameVersion(last, previous) || (retainsOffsets(last) && !retainOffsets))
      throw new MqError(
        'PRECONDITION_FAILED',
        `${kind} ${name} was not deleted, because a concurrent request changed it; try again`,
      );
    await this.#cluster.follow();
    await this.#requireAll(
      tombstones,
      `the deletion of ${kind} ${name} is incomplete, and will also remove what the ${kind} receives until it completes`,
    );
  }

  /**
   * A broker group that still has a deleted topic would accept messages for its successor, and then
   * delete them.
   * @throws MqError PRECONDITION_FAILED unless all broker groups have the tombstone
   */
  requireComplete(topic: string, tombstone: MetadataRecord): Promise<void> {
    return this.#requireAll(
      [tombstone],
      `topic ${topic} was not created, because a deleted topic with this name may still exist`,
    );
  }

  async #requireAll(records: readonly MetadataRecord[], failure: string): Promise<void> {
    const missing = await this.#others.send(records);
    if (missing.length === 0) return;
    throw new MqError(
      'PRECONDITION_FAILED',
      `${failure}: broker group ${missing.join(', ')} does not respond; start it or check the connection, or run "raftmq cluster forget" if it is permanently lost`,
    );
  }
}

import { metadataEntry, type QuotaLimits } from '@raftmq/broker-store/schema';
import { QUOTA_LIMITS, type QuotaKind } from '@raftmq/protocol';
import { type Quotas } from './quotas.js';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';

/** Changes quotas at the leader: sequentially, because each change reads the limits that it keeps. */
export class QuotaChanges {
  readonly #table: Quotas['table'];
  readonly #cluster: ClusterMetadata;
  #last: Promise<unknown> = Promise.resolve();

  constructor(table: Quotas['table'], cluster: ClusterMetadata) {
    this.#table = table;
    this.#cluster = cluster;
  }

  /** Deletes the quota if `change` leaves no limit. */
  update(
    kind: QuotaKind,
    name: string,
    change: (before: QuotaLimits | undefined) => QuotaLimits,
  ): Promise<void> {
    const done = this.#last.then(() => {
      const limits = change(this.#table[kind].quotas.get(name));
      const isEmpty = QUOTA_LIMITS.every((limit) => limits[limit] === undefined);
      return this.#cluster.put(...metadataEntry('quota', [kind, name], isEmpty ? null : limits));
    });
    this.#last = done.catch(() => undefined);
    return done;
  }
}

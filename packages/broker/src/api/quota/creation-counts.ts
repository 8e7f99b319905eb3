import { type Clock } from '@raftmq/base';
import { METADATA, metadataEntry, type MetadataRecord } from '@raftmq/broker-store/schema';
import { groupOfGroupTopic, splitFullName } from '@raftmq/protocol';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { newRecord, type MetadataRow } from '../../state/tables/metadata-table.js';
import { type Tenant } from './tenants.js';

/** What a tenant can create. */
export type Created = 'topic' | 'group';

interface Reservation {
  readonly user: string;
  /** The record of the name when it was reserved. Any other record ends the reservation. */
  readonly before: MetadataRecord | undefined;
  readonly untilMs: number;
  readonly recorded: Promise<void>;
}

/** How long a name counts although its topic or group has not been created. */
const RESERVATION_MS = 5_000;
/** Counting reads all records, so a full quota is not counted again for every request. */
const RECOUNT_MS = 1_000;
/** A user's records of names that were never created are deleted when there are more than this. */
const STALE_RECORDS_MAX = 100;

/**
 * Counts the topics or consumer groups of tenants, on the leader. A namespace is part of a name. A
 * user owns what it created while its quota had this limit: see the `creator/` metadata records.
 */
export class CreationCounts {
  readonly limit: 'topics' | 'groups';
  readonly #what: Created;
  readonly #cluster: Pick<ClusterMetadata, 'table' | 'merge'>;
  readonly #clock: Clock;
  readonly #reservations = new Map<string, Reservation>();
  readonly #full = new WeakMap<Tenant, { readonly version: number; readonly untilMs: number }>();

  constructor(what: Created, cluster: Pick<ClusterMetadata, 'table' | 'merge'>, clock: Clock) {
    this.limit = `${what}s`;
    this.#what = what;
    this.#cluster = cluster;
    this.#clock = clock;
  }

  exists(name: string): boolean {
    return (this.#recordOf(name)?.value ?? null) !== null;
  }

  /** Whether this is the retry or dead-letter topic of an existing group, which is not counted. */
  isExempt(name: string): boolean {
    const group = this.#what === 'topic' ? groupOfGroupTopic(name) : null;
    return group !== null && this.#cluster.table.find('group', group) !== undefined;
  }

  /** @returns null unless the name is reserved; then it resolves when the name may be created */
  reservation(name: string): Promise<void> | null {
    const reservation = this.#reservations.get(name);
    return reservation !== undefined && this.#holds(name, reservation)
      ? reservation.recorded
      : null;
  }

  isFull(tenant: Tenant): boolean {
    const max = tenant.limits[this.limit];
    if (max === Infinity) return false;
    // Deletions and changes of quotas advance the version.
    const version = this.#cluster.table.clock;
    const nowMs = this.#clock.monotonicMs();
    const full = this.#full.get(tenant);
    if (full?.version === version && nowMs < full.untilMs) return true;
    if ((this.counts(tenant.kind).get(tenant.name) ?? 0) < max) return false;
    this.#full.set(tenant, { version, untilMs: nowMs + RECOUNT_MS });
    return true;
  }

  /**
   * Counts a name before its topic or group exists, so that concurrent requests cannot exceed a
   * limit together.
   * @param isOwned whether to record the user as the creator
   */
  reserve(name: string, user: string, isOwned: boolean): Promise<void> {
    const recorded = isOwned ? this.#recordCreator(name, user) : Promise.resolve();
    const untilMs = this.#clock.monotonicMs() + RESERVATION_MS;
    this.#reservations.set(name, { user, before: this.#recordOf(name), untilMs, recorded });
    return recorded.catch((error: unknown) => {
      this.#reservations.delete(name);
      throw error;
    });
  }

  /** The number of existing and reserved names of each user, or of each namespace. */
  counts(kind: Tenant['kind']): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    const add = (tenant: string): void => void counts.set(tenant, (counts.get(tenant) ?? 0) + 1);
    for (const [name, reservation] of this.#reservations) {
      if (!this.#holds(name, reservation)) this.#reservations.delete(name);
      else add(kind === 'user' ? reservation.user : splitFullName(name).namespace);
    }
    if (kind === 'user') {
      for (const {
        path: [name],
        value: user,
      } of this.#creators())
        if (this.exists(name) && !this.isExempt(name)) add(user);
      return counts;
    }
    for (const {
      path: [name],
    } of this.#cluster.table.current(this.#what))
      if (!this.isExempt(name)) add(splitFullName(name).namespace);
    return counts;
  }

  #recordOf(name: string): MetadataRecord | undefined {
    return this.#cluster.table.row(METADATA.key(this.#what, name))?.record;
  }

  #holds(name: string, { before, untilMs }: Reservation): boolean {
    return this.#recordOf(name) === before && this.#clock.monotonicMs() < untilMs;
  }

  #creators(): Iterable<MetadataRow<`creator/${Created}`>> {
    return this.#cluster.table.current(`creator/${this.#what}`);
  }

  #recordCreator(name: string, user: string): Promise<void> {
    const { table } = this.#cluster;
    const stale = [...this.#creators()].filter(
      ({ path: [other], value }) =>
        value === user && !this.exists(other) && other !== name && !this.#reservations.has(other),
    );
    const records = [newRecord(table, ...metadataEntry(`creator/${this.#what}`, [name], user))];
    if (stale.length > STALE_RECORDS_MAX)
      for (const { record } of stale) records.push(newRecord(table, record.key, null));
    return this.#cluster.merge(records, 0);
  }
}

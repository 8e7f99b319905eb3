import { BoundedMap, type Clock } from '@raftmq/base';

/** Remoting consumers repeat a failed pull after 3 seconds. */
const RECENT_MS = 15_000;
const GROUPS_MAX = 1_024;

export interface RefusedFilter {
  readonly topic: string;
  /** Why the filter is invalid. */
  readonly reason: string;
}

/** The latest invalid filter of each consumer group. Remoting consumers only log such a refusal. */
export class RefusedFilters {
  readonly #clock: Pick<Clock, 'wallMs'>;
  readonly #groups = new BoundedMap<string, { filter: RefusedFilter; atMs: number }>(GROUPS_MAX);

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.#clock = clock;
  }

  add(group: string, filter: RefusedFilter): void {
    this.#groups.renew(group, { filter, atMs: this.#clock.wallMs() });
  }

  /** The filter that a member of the group still uses, if any. */
  of(group: string): RefusedFilter | undefined {
    const row = this.#groups.get(group);
    return row !== undefined && this.#clock.wallMs() - row.atMs <= RECENT_MS
      ? row.filter
      : undefined;
  }
}

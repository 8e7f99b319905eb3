import { BoundedMap, type Clock } from '@raftmq/base';
import { SILENT_MS } from '../../leader/consumers/timings.js';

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
    return row !== undefined && this.#clock.wallMs() - row.atMs <= SILENT_MS
      ? row.filter
      : undefined;
  }
}

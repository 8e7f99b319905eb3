import {
  counter,
  samplesBy,
  shareMetrics,
  type Clock,
  type ProbedMetric,
  type UserShares,
} from '@raftmq/base';
import { type ReachedShare } from '@raftmq/protocol';

/** Two registration intervals, so that every broker hears of a refusal. */
const RECENT_MS = 60_000;

/** Who is at its share of a NameServer's tables. Brokers get it with each acknowledgment. */
export class ShareReport {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #users: UserShares;
  /** The number of refusals, and the last one, by table. */
  readonly #refusals = new Map<string, { count: number; atMs: number; last: ReachedShare }>();

  constructor(clock: Pick<Clock, 'monotonicMs'>, users: UserShares) {
    this.#clock = clock;
    this.#users = users;
  }

  /** Records that an IP address was refused because of what it holds. */
  readonly refused = (table: string, holder: string, held: number, limit: number): void => {
    const count = (this.#refusals.get(table)?.count ?? 0) + 1;
    const last = { table, holder, held, limit };
    this.#refusals.set(table, { count, atMs: this.#clock.monotonicMs(), last });
  };

  /** At most one user or address for each table. */
  reached(): ReachedShare[] {
    const reached = [...this.#refusals.values()]
      .filter(({ atMs }) => this.#clock.monotonicMs() - atMs < RECENT_MS)
      .map(({ last }) => last);
    const [largest] = this.#users.usersAtShare();
    if (largest === undefined) return reached;
    const { name: table, limit } = this.#users.table;
    return [...reached, { table, holder: largest.user, held: largest.held, limit: limit() }];
  }

  metrics(): ProbedMetric[] {
    return [
      ...shareMetrics([this.#users]),
      counter(
        'raftmq_namesrv_address_share_refused_total',
        'Connections and requests refused because their IP address was at its share of a table.',
        () =>
          samplesBy(
            'table',
            [...this.#refusals].map(([table, { count }]) => [table, count] as const),
          ),
        ['table'],
      ),
    ];
  }
}

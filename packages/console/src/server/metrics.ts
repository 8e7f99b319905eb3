import {
  counter,
  createMetricsRegistry,
  exposeMetrics,
  Scrapes,
  shareMetrics,
  type PortLimits,
} from '@raftmq/base';
import { type Authenticator } from './authenticator.js';
import { type Dispatcher } from './dispatcher.js';

/** The metrics of the console itself. They need no login, so they name no user, topic or group. */
export class ConsoleMetrics {
  readonly #registry = createMetricsRegistry();
  readonly #responses = new Map<number, number>();
  readonly scrapes: Scrapes;
  readonly contentType = this.#registry.contentType;

  constructor(authenticator: Authenticator, dispatcher: Dispatcher, limits: PortLimits) {
    this.scrapes = new Scrapes(() => this.#registry.metrics(), limits);
    exposeMetrics(this.#registry, [
      {
        kind: 'counter',
        name: 'raftmq_console_responses_total',
        help: 'HTTP responses of the console, by status code.',
        labels: ['status'],
        read: () =>
          [...this.#responses].map(([status, value]) => ({
            labels: { status: `${status}` },
            value,
          })),
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_requests_in_flight',
        help: 'API requests that the console is handling. Beyond 128, it responds with 429.',
        read: () => dispatcher.inFlight,
      },
      {
        kind: 'counter',
        name: 'raftmq_console_failed_logins_total',
        help: 'Logins and HTTP Basic requests whose credentials the cluster did not accept.',
        read: () => authenticator.failedLogins,
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_sessions',
        help: 'Browser sessions. Beyond 2000, or 20 of one user, the oldest ends.',
        read: () => authenticator.sessions.size,
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_connected_users',
        help: 'Users for whom the console keeps connections to the cluster, at most 50.',
        read: () => authenticator.callers.size,
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_cached_responses',
        help: 'Responses that the console shares between equal requests of a user, at most 256.',
        read: () => dispatcher.cache.size,
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_list_rows',
        help: 'Topics and consumer groups in the lists that the console keeps for all users. Beyond 40000, the oldest list is dropped.',
        read: () => authenticator.callers.listBudget.rows,
      },
      {
        kind: 'gauge',
        name: 'raftmq_console_history_series',
        help: 'Series of rates and lag that the console keeps for charts, at most 1200.',
        read: () => authenticator.sampler.seriesCount,
      },
      counter(
        'raftmq_console_connections_closed_total',
        'Connections to the console that were closed at a limit for unauthenticated connections.',
        () => limits.closed(),
        ['reason'],
      ),
      ...shareMetrics([dispatcher.userShares, dispatcher.bodies.userShares]),
    ]);
  }

  count(status: number): void {
    this.#responses.set(status, (this.#responses.get(status) ?? 0) + 1);
  }
}

import { assert, MqError, UserShares, type ShareUser } from '@raftmq/base';

/** Limits one kind of running queries to `maxQueries`, and each user to a share of that. */
export class QuerySlots {
  readonly shares = new UserShares({
    name: 'queries',
    unit: 'running message queries',
    remedy: 'run fewer queries at once, or raise the setting maxQueries',
    limit: () => this.#limit(),
    used: () => this.#running,
    minSpare: 1,
  });
  readonly #kind: string;
  readonly #limit: () => number;
  #running = 0;

  constructor(kind: string, limit: () => number) {
    this.#kind = kind;
    this.#limit = limit;
  }

  /** @throws MqError TOO_MANY_REQUESTS */
  take(user: ShareUser): void {
    if (this.#running >= this.#limit()) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${this.#limit()} ${this.#kind} are running at this broker; try again later, or raise maxQueries`,
      );
    }
    this.shares.take(user);
    this.#running++;
  }

  release(user: ShareUser): void {
    this.#running--;
    assert(this.#running >= 0, 'a query releases its slot once');
    this.shares.add(user, -1);
  }
}

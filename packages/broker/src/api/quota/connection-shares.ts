import { isOffsetQuery, shareUserOf, type AccessObserver, type Caller } from '@raftmq/auth';
import { UserShares, type MqError } from '@raftmq/base';
import { type ClientConnection } from '@raftmq/rpc';

/**
 * Counts each connection for the first user that authenticates on it. Other connections do not
 * count, because the listener closes them when it needs their place.
 */
export class ConnectionShares implements AccessObserver {
  readonly userShares: UserShares;
  readonly #counted = new Set<ClientConnection>();

  constructor(limit: () => number) {
    this.userShares = new UserShares({
      name: 'connections',
      unit: 'connections',
      remedy: 'close unused clients, or raise the setting maxConnections',
      limit,
      used: () => this.#counted.size,
    });
  }

  /** A connection beyond its user's share is closed after the response. */
  admit(caller: Caller): MqError | null {
    const { connection, isBroker } = caller;
    if (connection === null || this.#counted.has(connection)) return null;
    if (connection.signal.aborted || (!isBroker && caller.userName === null)) return null;
    const user = isBroker ? null : shareUserOf(caller);
    if (!this.userShares.allows(user)) {
      connection.drain();
      return isOffsetQuery(caller) ? null : this.userShares.refuse(user);
    }
    this.#counted.add(connection);
    this.userShares.add(user, 1);
    connection.signal.addEventListener('abort', () => {
      this.#counted.delete(connection);
      this.userShares.add(user, -1);
    });
    return null;
  }

  /** A request that lacks a permission has still authenticated its connection. */
  refused(caller: Caller): void {
    this.admit(caller);
  }
}

import { CLIENT_PERMISSION, type Caller, type Permission, shareUserOf } from '@raftmq/auth';
import { MqError, type Clock, UserShares, type ShareUser } from '@raftmq/base';
import { GATHER_MS } from '../../leader/consumers/timings.js';

interface Owner {
  readonly userName: string;
  readonly shareUser: ShareUser;
  seenAtMs: number;
  /** Ends the watches of {@link ClientOwners.watch}, by their key. */
  readonly watches: Map<string, () => void>;
}

/** The error for a request with the client id of another user. It does not name that user. */
export function foreignClientId({ userName, address }: Caller, clientId: string): MqError {
  return new MqError(
    'UNAUTHORIZED',
    `User:${userName} has no permission to use the client id ${JSON.stringify(clientId.slice(0, 128))} from ${address}, because a client of another user has it. Give each client its own id (remoting clients: instanceName).`,
  );
}

/**
 * The users that gRPC client ids belong to. Leases, subscriptions and Telemetry streams are kept by
 * client id, so an id belongs to the first user who used it here, until that client terminates or
 * expires. The table is empty while access control is off.
 */
export class ClientOwners {
  readonly userShares = new UserShares({
    name: 'client_ids',
    unit: 'client ids',
    remedy: 'stop unused clients, or raise the setting maxClients',
    limit: () => this.#countMax,
    used: () => this.#owners.size,
    expire: () => this.#expire(),
  });
  /** Least recently used first. */
  readonly #owners = new Map<string, Owner>();
  readonly #clock: Clock;
  readonly #expiryMs: number;
  readonly #countMax: number;

  constructor(clock: Clock, expiryMs: number, countMax: number) {
    this.#clock = clock;
    this.#expiryMs = expiryMs;
    this.#countMax = countMax;
  }

  /**
   * @throws MqError UNAUTHORIZED if the id belongs to another user, or the caller may have no client;
   *   TOO_MANY_REQUESTS for a new id beyond the limit, because evicting an id would let another user take it
   */
  claim(clientId: string, caller: Caller): void {
    const { userName } = caller;
    if (userName === null) return;
    const nowMs = this.#clock.monotonicMs();
    let owner = this.#owners.get(clientId);
    // Moving the entry to the end of the table is too slow for every request.
    if (owner?.userName === userName && nowMs - owner.seenAtMs < GATHER_MS) return;
    this.#expire();
    owner = this.#owners.get(clientId);
    if (owner === undefined) {
      caller.require(CLIENT_PERMISSION);
      if (this.#owners.size >= this.#countMax) {
        // Audit mode serves the request.
        if (!caller.isChecked) return;
        throw new MqError(
          'TOO_MANY_REQUESTS',
          `${this.#countMax} client ids are in use here, which is the limit; ${this.userShares.table.remedy}`,
        );
      }
      const shareUser = shareUserOf(caller);
      this.userShares.check(shareUser);
      this.userShares.add(shareUser, 1);
      owner = { userName, shareUser, seenAtMs: nowMs, watches: new Map() };
    }
    if (owner.userName !== userName) return caller.refuse(foreignClientId(caller, clientId));
    owner.seenAtMs = nowMs;
    this.#owners.delete(clientId);
    this.#owners.set(clientId, owner);
  }

  /**
   * Calls `revoked` when the owner of a claimed id loses access, unless the id is released first.
   *
   * @param key at most one watch per client has this key; a further one is ignored
   */
  watch(
    { clientId, caller }: { readonly clientId: string; readonly caller: Caller },
    key: string,
    permissions: readonly Permission[],
    revoked: () => void,
  ): void {
    const watches = caller.isChecked ? this.#owners.get(clientId)?.watches : undefined;
    if (watches === undefined || watches.has(key)) return;
    const stop = caller.detached().watch(permissions, () => {
      watches.delete(key);
      revoked();
    });
    watches.set(key, stop);
  }

  userOf(clientId: string): string | null {
    return this.#owners.get(clientId)?.userName ?? null;
  }

  release(clientId: string): void {
    const owner = this.#owners.get(clientId);
    if (owner === undefined) return;
    for (const stop of owner.watches.values()) stop();
    this.userShares.add(owner.shareUser, -1);
    this.#owners.delete(clientId);
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [id, { seenAtMs }] of this.#owners) {
      if (nowMs - seenAtMs < this.#expiryMs) break;
      this.release(id);
    }
  }
}

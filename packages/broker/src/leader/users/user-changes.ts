import { hash, timingSafeEqual } from 'node:crypto';
import { MqError, Slicer, type Clock, type Steps } from '@raftmq/base';
import {
  checkPassword,
  checkUserName,
  PASSWORD_MASK,
  SUPER_USER,
  type Caller,
  type User,
} from '@raftmq/auth';
import { METADATA, type MetadataRecord } from '@raftmq/broker-store/schema';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { type AclEdit } from './acl-edits.js';
import {
  accountKey,
  DELETION_MARKER,
  deletionKey,
  entryKey,
  passwordKey,
  type PolicyEntry,
  type UserId,
} from './user-records.js';
import { isEnabledSuperUser, type StoredUser, type UserStore } from './user-store.js';

const USERS_MAX = 10_000;
const ENTRIES_PER_USER_MAX = 4_000;
const SOURCE_IPS_PER_USER_MAX = 16_000;
const ENTRIES_MAX = 100_000;
const WAITING_CHANGES_MAX = 1_000;
/** The marker alone deletes a user. The sweep removes the records beyond this number. */
const DELETED_AT_ONCE_MAX = 500;

export interface UserChangesOptions {
  readonly store: UserStore;
  readonly metadata: Pick<ClusterMetadata, 'table' | 'merge'>;
  readonly clock: Clock;
  /**
   * Makes committed records take effect on the other replicas and broker groups.
   * @returns one warning for each broker group or replica that has not confirmed them
   */
  readonly propagate: (records: readonly MetadataRecord[]) => Promise<readonly string[]>;
}

/** Who makes a change. Only a Super user may create, change or delete a Super user. */
export interface Authority {
  readonly caller: Pick<Caller, 'require'>;
  /** Permits the removal of the last enabled Super user. */
  readonly force?: boolean;
}

export interface NewUser extends Pick<User, 'name' | 'type' | 'status'> {
  /** From {@link UserChanges.encrypt}. */
  readonly ciphertext: Buffer;
  readonly acl?: readonly AclEdit[];
}

/** A field that is null keeps its value. */
export interface UserUpdate {
  readonly type: User['type'] | null;
  readonly status: User['status'] | null;
  readonly ciphertext: Buffer | null;
}

type Write = readonly [key: string, value: Buffer | null];
/** Returns the writes of a change that gets this version counter. */
type Plan = (counter: number) => readonly Write[] | Promise<readonly Write[]>;

/**
 * Changes users and ACLs on the leader, one change at a time. Each method resolves when the change
 * is in effect on all reachable replicas, with the warnings of `propagate`. Error messages start
 * with RocketMQ's text.
 */
export class UserChanges {
  readonly #options: UserChangesOptions;
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(options: UserChangesOptions) {
    this.#options = options;
  }

  /**
   * Encrypts a new password. The replica that receives it does so before it forwards the request.
   * @throws MqError BAD_REQUEST; PRECONDITION_FAILED without a cluster secret
   */
  encrypt(name: string, password: string): Buffer {
    const { cipher } = this.#options.store;
    checkUserName(name);
    checkPassword(password);
    if (password === PASSWORD_MASK)
      throw new MqError('BAD_REQUEST', `${PASSWORD_MASK} is a mask, and cannot be a password`);
    if (cipher !== null) return cipher.encrypt(name, password);
    throw new MqError(
      'PRECONDITION_FAILED',
      'passwords are encrypted with a key from the cluster secret, and this broker has none: set clusterSecretFile on all brokers and NameServers',
    );
  }

  /** Creating a user that exists with the same values succeeds, because tools repeat requests. */
  create(wanted: NewUser, authority: Authority, dryRun = false): Promise<readonly string[]> {
    const { store, clock } = this.#options;
    const { name, type, status, ciphertext, acl = [] } = wanted;
    return this.#change(async (counter) => {
      checkUserName(name);
      if (type === 'Super') authority.caller.require(SUPER_USER);
      const password = this.#decrypt(name, ciphertext);
      const old = store.get(name);
      if (old !== null) {
        const isSame =
          old.login !== null &&
          old.type === type &&
          old.status === status &&
          timingSafeEqual(digest(old.login.password), digest(password));
        if (isSame) return this.#editAcl(old, old.entries, acl);
        throw new MqError(
          'PRECONDITION_FAILED',
          `The user is existed: ${name} already exists with another password, type or status`,
        );
      }
      if (store.count >= USERS_MAX) throw limitReached(`${USERS_MAX} users`);
      const id = { name, generation: counter };
      const createdAtMs = Math.round(clock.wallMs());
      return [
        [accountKey(id), METADATA.encode('user', { type, status, createdAtMs })],
        this.#passwordWrite(id, ciphertext),
        ...(await this.#editAcl(id, [], acl)),
      ];
    }, dryRun);
  }

  /** @throws MqError NOT_FOUND; PRECONDITION_FAILED for the last enabled Super user */
  update(name: string, update: UserUpdate, authority: Authority): Promise<readonly string[]> {
    return this.#change(() => {
      const old = this.#changeable(name, authority);
      const account = {
        ...old,
        type: update.type ?? old.type,
        status: update.status ?? old.status,
      };
      if (account.type === 'Super') authority.caller.require(SUPER_USER);
      if (!isEnabledSuperUser(account)) this.#keepSuperUser(old, authority);
      const writes: Write[] = [];
      if (update.type !== null || update.status !== null)
        writes.push([accountKey(old), METADATA.encode('user', account)]);
      if (update.ciphertext !== null) {
        this.#decrypt(name, update.ciphertext);
        writes.push(this.#passwordWrite(old, update.ciphertext));
      }
      return writes;
    });
  }

  /** Deletes a user and its ACL. Throws like {@link update}. */
  delete(name: string, authority: Authority): Promise<readonly string[]> {
    return this.#change(() => {
      this.#keepSuperUser(this.#changeable(name, authority), authority);
      const marker = deletionKey(name);
      const keys = this.#options.store
        .keysOf(name)
        .filter((key) => key !== marker)
        .slice(0, DELETED_AT_ONCE_MAX);
      return [[marker, DELETION_MARKER], ...keys.map((key): Write => [key, null])];
    });
  }

  /**
   * Applies all edits or none.
   * @param editsOf gets the user as it is when the change is made; each edit is applied before the next one is read
   */
  changeAcl(
    name: string,
    editsOf: (user: StoredUser) => Iterable<AclEdit>,
    authority: Authority,
  ): Promise<readonly string[]> {
    return this.#change(() => {
      const user = this.#changeable(name, authority);
      return this.#editAcl(user, user.entries, editsOf(user));
    });
  }

  async #change(plan: Plan, dryRun = false): Promise<readonly string[]> {
    if (dryRun) {
      await plan(0);
      return [];
    }
    if (this.#waiting >= WAITING_CHANGES_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${WAITING_CHANGES_MAX} changes of users are waiting; try again later`,
      );
    this.#waiting++;
    const committed = this.#last.then(() => this.#commit(plan)).finally(() => this.#waiting--);
    this.#last = committed.catch(() => undefined);
    const warnings = await this.#options.propagate(await committed);
    await this.#options.store.decoded();
    return warnings;
  }

  async #commit(plan: Plan): Promise<readonly MetadataRecord[]> {
    const { metadata, clock } = this.#options;
    const { table } = metadata;
    if (!table.joined)
      throw new MqError(
        'HA_NOT_AVAILABLE',
        'this broker group does not have the users of its cluster yet; see "raftmq doctor"',
      );
    // With the time as a lower bound, the later of two changes wins even across a partition.
    const counter = Math.max(table.clock + 1, Math.round(clock.wallMs()));
    const version = { counter, brokerGroup: table.brokerGroup };
    const writes = await plan(counter);
    const records = writes.map(([key, value]) => ({ key, version, deletion: null, value }));
    await metadata.merge(records, 0);
    const hasLost = ({ key, value }: MetadataRecord): boolean =>
      value !== null && table.row(key)?.record.version.counter !== counter;
    if (!records.some(hasLost)) return records;
    throw changedConcurrently();
  }

  #changeable(name: string, authority: Authority): StoredUser {
    const user = this.#options.store.get(name);
    if (user === null) throw noUser(name);
    if (user.type === 'Super') authority.caller.require(SUPER_USER);
    return user;
  }

  #keepSuperUser(user: StoredUser, { force = false }: Authority): void {
    const isUsable = user.login !== null && isEnabledSuperUser(user);
    if (force || !isUsable || this.#options.store.totals().enabledSuperUsers > 1) return;
    throw new MqError(
      'PRECONDITION_FAILED',
      `${user.name} is the last enabled Super user; create another one first, or confirm with --force in "raftmq user"`,
    );
  }

  #decrypt(name: string, ciphertext: Buffer): string {
    const password = this.#options.store.cipher?.decrypt(name, ciphertext) ?? null;
    if (password !== null) return password;
    throw new MqError(
      'PRECONDITION_FAILED',
      'the leader cannot decrypt the password: give all replicas the same clusterSecretFile',
    );
  }

  #passwordWrite(id: UserId, ciphertext: Buffer): Write {
    const changedAtMs = Math.round(this.#options.clock.wallMs());
    return [
      passwordKey(id),
      METADATA.encode('password', { changedAtMs, ciphertexts: [ciphertext] }),
    ];
  }

  #editAcl(
    id: UserId,
    entries: readonly PolicyEntry[],
    edits: Iterable<AclEdit>,
  ): Promise<Write[]> {
    return new Slicer(this.#options.clock).run(this.#aclWrites(id, entries, edits));
  }

  *#aclWrites(
    id: UserId,
    entries: readonly PolicyEntry[],
    edits: Iterable<AclEdit>,
  ): Steps<Write[]> {
    const { store } = this.#options;
    const user = store.get(id.name);
    const byResource = new Map<string, PolicyEntry>();
    for (const entry of entries) {
      yield;
      byResource.set(`${entry.policy} ${entry.resource}`, entry);
    }
    const writes = new Map<string, Buffer>();
    for (const edit of edits) {
      yield;
      const position = `${edit.policy} ${edit.resource}`;
      const before = byResource.get(position) ?? null;
      const after = edit.apply(before);
      if (after === before) continue;
      if (after === null) byResource.delete(position);
      else byResource.set(position, after);
      if (byResource.size > Math.max(ENTRIES_PER_USER_MAX, entries.length))
        throw limitReached(`${ENTRIES_PER_USER_MAX} ACL entries per user`);
      writes.set(
        entryKey(id, edit),
        after === null ? DELETION_MARKER : METADATA.encode('acl', after),
      );
    }
    if (store.get(id.name) !== user) throw changedConcurrently();
    // Every replica applies the writes in one turn of its event loop.
    if (writes.size > Math.max(ENTRIES_PER_USER_MAX, entries.length))
      throw new MqError(
        'BAD_REQUEST',
        `the request changes ${writes.size} ACL entries; change at most ${ENTRIES_PER_USER_MAX} at a time`,
      );
    const sourceIps = sourceIpCount(byResource.values());
    if (sourceIps > Math.max(SOURCE_IPS_PER_USER_MAX, sourceIpCount(entries)))
      throw new MqError(
        'PRECONDITION_FAILED',
        `the ACL of ${id.name} would list ${sourceIps} source addresses; the limit is ${SOURCE_IPS_PER_USER_MAX}; combine them into CIDR ranges`,
      );
    const added = byResource.size - entries.length;
    if (added > 0 && store.entryCount + added > ENTRIES_MAX)
      throw limitReached(`${ENTRIES_MAX} ACL entries`);
    return [...writes];
  }
}

export function noUser(name: string): MqError {
  return new MqError(
    'NOT_FOUND',
    `The user is not exist: there is no user ${name}; see "raftmq user list"`,
  );
}

function changedConcurrently(): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    'the user was changed by a concurrent request at another broker group; check it and try again',
  );
}

function sourceIpCount(entries: Iterable<PolicyEntry>): number {
  return [...entries].reduce((count, { sourceIps }) => count + sourceIps.length, 0);
}

function limitReached(limit: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `a cluster can have at most ${limit}; delete unused users, or replace entries with a prefix such as Topic:orders*`,
  );
}

function digest(password: string): Buffer {
  return hash('sha256', password, 'buffer');
}

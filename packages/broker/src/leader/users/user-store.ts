/*
 * The users of the cluster and their ACLs (ADR 0038). This file reads them from the shared metadata
 * on every replica. On the leader, user-changes.ts writes them, first-admin.ts creates the first
 * one, and user-sweep.ts re-encrypts passwords and removes obsolete records.
 *
 * Invariants: a password enters the log only encrypted. Of the generations of a name, only the
 * newest one after the last deletion exists, in whatever order records are merged. A user with an
 * unreadable record cannot log in. Records that were learned outside the log affect only `find`.
 *
 * Callers: the authorizer, the admin and remoting APIs, and cluster/metadata/user-sync.ts.
 */

import { keyIdOf, type PasswordCipher, type User, type UserDirectory } from '@raftmq/auth';
import { gauge, Slicer, systemClock, type ProbedMetric, type Steps } from '@raftmq/base';
import {
  type Account,
  isNewer,
  METADATA,
  type MetadataRecord,
  type MetadataValue,
  type StoredPassword,
} from '@raftmq/broker-store/schema';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import {
  accountKey,
  decodeEntry,
  DELETION_MARKER,
  deletionKey,
  parseKey,
  passwordKey,
  USER_KINDS,
  type PolicyEntry,
  type UserId,
} from './user-records.js';

/** A user with everything that is stored about it. */
export interface StoredUser extends UserId, Account, Pick<User, 'acl'> {
  readonly password: StoredPassword;
  /** Ordered by policy and resource, so that all replicas list them alike. */
  readonly entries: readonly PolicyEntry[];
  /** null if the password cannot be decrypted, or a record has a newer format. */
  readonly login: User | null;
}

/** Totals for limits, metrics and health findings. */
export interface UserTotals {
  readonly users: number;
  readonly enabledSuperUsers: number;
  /** The names of the users that cannot log in; see {@link StoredUser.login}. */
  readonly unreadable: readonly string[];
  /** Passwords that only the second cluster secret decrypts. */
  readonly needSecondSecret: number;
}

/** The records of one name that are newer than those in the table. */
interface Learned {
  readonly records: Map<string, MetadataRecord>;
  /** The user with these records; undefined until it is needed. */
  login?: User | null | undefined;
}

const UNREADABLE_ACCOUNT: Account = { type: 'Super', status: 'disable', createdAtMs: 0 };
const NO_PASSWORD: StoredPassword = { changedAtMs: 0, ciphertexts: [] };

/**
 * The users in the metadata table. They are decoded at the start and after each change, because
 * decoding all of them on first use could stall a leader for longer than its lease.
 */
export class UserStore implements UserDirectory {
  /** The keys of all deletion markers. */
  readonly markers = new Set<string>();
  /** The names whose records changed since the last sweep. */
  readonly unswept = new Set<string>();
  /** null if the cluster has no secret. */
  readonly cipher: PasswordCipher | null;
  isReady = false;
  readonly #table: MetadataTable;
  /** By user name: the keys of all records other than tombstones. */
  readonly #keys = new Map<string, Set<string>>();
  readonly #entryKeys = new Set<string>();
  readonly #users = new Map<string, StoredUser>();
  /** The names whose records changed since they were decoded. */
  readonly #stale = new Set<string>();
  readonly #entries = new WeakMap<MetadataRecord, PolicyEntry | null>();
  /** By user name; see {@link learn}. */
  readonly #learned = new Map<string, Learned>();
  readonly #listeners = new Set<() => void>();
  #isNotifying = false;
  #isDecoding = false;
  #decoding = Promise.resolve();

  constructor(table: MetadataTable, cipher: PasswordCipher | null) {
    this.#table = table;
    this.cipher = cipher;
    for (const kind of USER_KINDS) {
      table.watchKind(kind, (...path) => this.#changed(METADATA.key(kind, ...path)));
      for (const { key } of table.records(kind)) this.#changed(key);
    }
    this.#current();
  }

  /**
   * Called once this replica has the current users.
   *
   * @param keepsLearned false if its log has them, which then replaces what {@link learn} took
   */
  setReady(keepsLearned = false): void {
    if (!keepsLearned) this.#learned.clear();
    this.isReady = true;
    this.#notify();
  }

  get hasUsers(): boolean {
    return this.#keys.size + this.#learned.size > 0;
  }

  find(name: string): User | null {
    const learned = this.#learned.size === 0 ? undefined : this.#learned.get(name);
    if (learned === undefined) return this.get(name)?.login ?? null;
    if (learned.login === undefined)
      learned.login = this.#decode(name, learned.records)?.login ?? null;
    return learned.login;
  }

  /** Takes another broker's records of users, and keeps the newer ones until the table has them. */
  learn(records: readonly MetadataRecord[]): void {
    for (const record of records) {
      const { key, version, value } = record;
      const { name } = parseKey(key);
      const learned = this.#learned.get(name)?.records ?? new Map<string, MetadataRecord>();
      const known = learned.get(key) ?? this.#table.row(key)?.record;
      // The table may never take a tombstone that replaces nothing.
      if (known === undefined ? value === null : !isNewer(version, known.version)) continue;
      if (value === null && this.#table.row(key) === undefined) learned.delete(key);
      else learned.set(key, record);
      this.#setLearned(name, learned);
      this.#notify();
    }
  }

  /** The records from {@link learn} that the table still lacks. */
  learned(): MetadataRecord[] {
    return [...this.#learned.values()].flatMap(({ records }) => [...records.values()]);
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  get(name: string): StoredUser | null {
    if (this.#stale.size > 0) this.#refresh(name);
    return this.#users.get(name) ?? null;
  }

  /** Resolves when the changed users are decoded. Until then, reading a large one takes long. */
  decoded(): Promise<void> {
    return this.#decoding;
  }

  get count(): number {
    return this.#current().size;
  }

  /** All users, in no particular order. */
  all(): StoredUser[] {
    return [...this.#current().values()];
  }

  /** The users whose name contains `filter`, ordered by name. */
  list(filter = ''): StoredUser[] {
    const found = this.all().filter(({ name }) => name.includes(filter));
    return found.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The keys of a name in all its generations; empty if the name was never used. */
  keysOf(name: string): readonly string[] {
    return [...(this.#keys.get(name) ?? [])];
  }

  /**
   * A number that increases when the status, type or password of a user is set; 0 without the user.
   * The version of the password record is not part of it, because re-encryption changes that too.
   */
  revisionOf(name: string): number {
    const user = this.get(name);
    if (user === null) return 0;
    return this.#table.row(accountKey(user))!.record.version.counter + user.password.changedAtMs;
  }

  /** The number of ACL entries of all users. */
  get entryCount(): number {
    return this.#entryKeys.size;
  }

  /** The generations of a name up to this one are deleted; -1 if none is. */
  deletedThrough(name: string): number {
    return generationsEndedBy(this.#table.row(deletionKey(name))?.record);
  }

  totals(): UserTotals {
    const users = this.all();
    const usable = users.filter(({ login }) => login !== null);
    const first = this.cipher?.keyIds[0];
    return {
      users: users.length,
      enabledSuperUsers: usable.filter(isEnabledSuperUser).length,
      unreadable: users.flatMap(({ name, login }) => (login === null ? name : [])),
      needSecondSecret: usable.filter(({ password }) =>
        password.ciphertexts.every((ciphertext) => keyIdOf(ciphertext) !== first),
      ).length,
    };
  }

  metrics(): ProbedMetric[] {
    return [
      gauge('raftmq_users', 'Users of the cluster.', () => this.count),
      gauge('raftmq_users_ready', '1 = this replica has the current users.', () =>
        Number(this.isReady),
      ),
      gauge('raftmq_users_acl_entries', 'ACL entries of all users.', () => this.entryCount),
      gauge(
        'raftmq_users_deletion_markers',
        'Deleted users and revoked ACL entries that the cluster remembers.',
        () => this.markers.size,
      ),
      gauge(
        'raftmq_users_passwords_unreadable',
        'Users whose password this replica cannot decrypt.',
        () => this.totals().unreadable.length,
      ),
      gauge(
        'raftmq_users_passwords_needing_second_secret',
        'Passwords that only the second line of clusterSecretFile decrypts.',
        () => this.totals().needSecondSecret,
      ),
    ];
  }

  #changed(key: string): void {
    const { kind, name } = parseKey(key);
    const value = this.#table.value(key);
    const keys = this.#keys.get(name) ?? new Set();
    include(keys, key, value !== null);
    include(this.markers, key, isMarker(value));
    include(this.#entryKeys, key, kind === 'acl' && isEntry(value));
    if (keys.size > 0) this.#keys.set(name, keys);
    else this.#keys.delete(name);
    include(this.unswept, name, keys.size > 0);
    this.#stale.add(name);
    const learned = this.#learned.get(name)?.records;
    if (learned !== undefined) {
      const version = this.#table.row(key)?.record.version ?? null;
      if (!isNewer(learned.get(key)?.version ?? null, version)) learned.delete(key);
      this.#setLearned(name, learned);
    }
    this.#notify();
  }

  #setLearned(name: string, records: Learned['records']): void {
    if (records.size === 0) this.#learned.delete(name);
    else this.#learned.set(name, { records });
  }

  /** Listeners run after the entry is applied, so they never see half of a change. */
  #notify(): void {
    if (this.#isNotifying) return;
    this.#isNotifying = true;
    queueMicrotask(() => {
      this.#isNotifying = false;
      if (!this.#isDecoding) this.#decoding = new Slicer(systemClock).run(this.#decodeAhead());
      for (const listener of this.#listeners) listener();
    });
  }

  /** A reader that comes before the last step decodes the rest itself, so it sees every change. */
  *#decodeAhead(): Steps<void> {
    this.#isDecoding = true;
    for (const name of this.#stale) {
      for (const key of this.keysOf(name)) {
        if (this.#entryKeys.has(key)) this.#entryOf(this.#table.row(key)!.record);
        yield;
      }
      this.#refresh(name);
    }
    this.#isDecoding = false;
  }

  #current(): ReadonlyMap<string, StoredUser> {
    for (const name of this.#stale) this.#refresh(name);
    return this.#users;
  }

  #refresh(name: string): void {
    if (!this.#stale.has(name)) return;
    const user = this.#decode(name);
    if (user === null) this.#users.delete(name);
    else this.#users.set(name, user);
    this.#stale.delete(name);
  }

  /** @param learned replace the records of the table */
  #decode(name: string, learned?: Learned['records']): StoredUser | null {
    const recordOf = (key: string): MetadataRecord | undefined =>
      learned?.get(key) ?? this.#table.row(key)?.record;
    const valueOf = (key: string): Buffer | null => recordOf(key)?.value ?? null;
    const keys =
      learned === undefined
        ? this.keysOf(name)
        : [...new Set([...this.keysOf(name), ...learned.keys()])].filter(valueOf);
    const generations = keys.flatMap((key) => METADATA.pathOf('user', key)?.[1] ?? []).map(Number);
    const generation = Math.max(-1, ...generations);
    if (!(generation > generationsEndedBy(recordOf(deletionKey(name))))) return null;
    const id = { name, generation };
    const account = decodeIfAny('user', valueOf(accountKey(id)));
    const password = decodeIfAny('password', valueOf(passwordKey(id))) ?? NO_PASSWORD;
    const prefix = METADATA.prefix('acl', name, String(generation));
    const decoded = keys
      .flatMap((key) => (key.startsWith(prefix) ? recordOf(key)! : []))
      .filter(({ value }) => isEntry(value))
      .map((record) => this.#entryOf(record));
    const entries = decoded.filter((entry) => entry !== null).sort(byPolicyAndResource);
    const acl = {
      Custom: entries.filter(({ policy }) => policy === 'Custom'),
      Default: entries.filter(({ policy }) => policy === 'Default'),
    };
    const text = password.ciphertexts.reduce<string | null>(
      (found, ciphertext) => found ?? this.cipher?.decrypt(name, ciphertext) ?? null,
      null,
    );
    // Re-encryption changes neither part. The counter is 0 for every first admin.
    const passwordId = `${recordOf(passwordKey(id))?.version.counter}.${password.changedAtMs}`;
    // An unreadable entry could be a Deny.
    const login =
      account === null || text === null || entries.length < decoded.length
        ? null
        : { name, password: text, passwordId, type: account.type, status: account.status, acl };
    return { ...id, ...(account ?? UNREADABLE_ACCOUNT), password, entries, acl, login };
  }

  #entryOf(record: MetadataRecord): PolicyEntry | null {
    if (!this.#entries.has(record)) this.#entries.set(record, decodeEntry(record.value!));
    return this.#entries.get(record) ?? null;
  }
}

export function isEnabledSuperUser({ type, status }: Pick<Account, 'type' | 'status'>): boolean {
  return type === 'Super' && status === 'enable';
}

function isMarker(value: Buffer | null): boolean {
  return value?.length === 1 && value[0] === DELETION_MARKER[0];
}

/** Whether the value of an `acl` record is an entry that has not been revoked. */
function isEntry(value: Buffer | null): boolean {
  return value !== null && !isMarker(value);
}

function generationsEndedBy(deletion: MetadataRecord | undefined): number {
  return deletion === undefined || deletion.value === null ? -1 : deletion.version.counter;
}

function include(set: Set<string>, key: string, isMember: boolean): void {
  if (isMember) set.add(key);
  else set.delete(key);
}

function decodeIfAny<Kind extends 'user' | 'password'>(
  kind: Kind,
  value: Buffer | null,
): MetadataValue<Kind> | null {
  return value && METADATA.decode(kind, value);
}

function byPolicyAndResource(a: PolicyEntry, b: PolicyEntry): number {
  if (a.policy !== b.policy) return a.policy < b.policy ? -1 : 1;
  return a.resource < b.resource ? -1 : 1;
}

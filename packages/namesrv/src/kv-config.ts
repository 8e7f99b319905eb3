import { MqError, UserShares, type ShareUser } from '@raftmq/base';

/** Limit on the characters of all names and values; each entry adds {@link ENTRY_LENGTH}. */
const LENGTH_MAX = 4 * 1024 * 1024;
const ENTRY_LENGTH = 128;
const REMEDY = 'delete entries with mqadmin deleteKvConfig';

interface Entry {
  readonly value: string;
  /** The user that wrote it last. */
  readonly user: ShareUser;
}

/** RocketMQ's key-value configuration (`mqadmin updateKvConfig`), kept in memory only. */
export class KvConfig {
  readonly userShares = new UserShares({
    name: 'kv_config',
    unit: 'characters of key-value configuration',
    remedy: REMEDY,
    limit: () => LENGTH_MAX,
    used: () => this.#length,
  });
  readonly #namespaces = new Map<string, Map<string, Entry>>();
  #length = 0;

  /** The fraction of the capacity in use, from 0 to 1. */
  get usedFraction(): number {
    return this.#length / LENGTH_MAX;
  }

  /** Returns undefined for a namespace without entries. */
  namespace(namespace: string): ReadonlyMap<string, Entry> | undefined {
    return this.#namespaces.get(namespace);
  }

  /**
   * @param value undefined deletes the entry
   * @throws MqError TOO_MANY_REQUESTS when the capacity or the user's share would be exceeded
   */
  set(namespace: string, key: string, value: string | undefined, user: ShareUser): void {
    const entries = this.#namespaces.get(namespace) ?? new Map<string, Entry>();
    const lengthOf = (text: string | undefined): number =>
      text === undefined ? 0 : ENTRY_LENGTH + namespace.length + key.length + text.length;
    const old = entries.get(key);
    const oldLength = lengthOf(old?.value);
    const newLength = lengthOf(value);
    this.userShares.check(user, newLength - (old?.user === user ? oldLength : 0));
    const length = this.#length + newLength - oldLength;
    if (length > LENGTH_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the key-value configuration is limited to ${LENGTH_MAX} characters; ${REMEDY}`,
      );
    this.#length = length;
    this.userShares.add(old?.user ?? null, -oldLength);
    this.userShares.add(user, newLength);
    if (value === undefined) entries.delete(key);
    else entries.set(key, { value, user });
    if (entries.size === 0) this.#namespaces.delete(namespace);
    else this.#namespaces.set(namespace, entries);
  }
}

import { MqError } from '@raftmq/base';

/** Limit on the characters of all names and values; each entry adds {@link ENTRY_LENGTH}. */
const LENGTH_MAX = 4 * 1024 * 1024;
const ENTRY_LENGTH = 128;

/** RocketMQ's key-value configuration (`mqadmin updateKvConfig`), kept in memory only. */
export class KvConfig {
  readonly #namespaces = new Map<string, Map<string, string>>();
  #length = 0;

  /** The fraction of the capacity in use, from 0 to 1. */
  get usedShare(): number {
    return this.#length / LENGTH_MAX;
  }

  /** Returns undefined for a namespace without entries. */
  namespace(namespace: string): ReadonlyMap<string, string> | undefined {
    return this.#namespaces.get(namespace);
  }

  /**
   * @param value undefined deletes the entry
   * @throws MqError TOO_MANY_REQUESTS when the capacity would be exceeded
   */
  set(namespace: string, key: string, value: string | undefined): void {
    const entries = this.#namespaces.get(namespace) ?? new Map<string, string>();
    const lengthOf = (text: string | undefined): number =>
      text === undefined ? 0 : ENTRY_LENGTH + namespace.length + key.length + text.length;
    const length = this.#length + lengthOf(value) - lengthOf(entries.get(key));
    if (length > LENGTH_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the key-value configuration is limited to ${LENGTH_MAX} characters; delete entries with mqadmin deleteKvConfig`,
      );
    this.#length = length;
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
    if (entries.size === 0) this.#namespaces.delete(namespace);
    else this.#namespaces.set(namespace, entries);
  }
}

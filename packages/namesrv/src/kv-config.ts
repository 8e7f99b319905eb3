import { MqError } from '@raftmq/base';

/** Characters of all names and values, with {@link ENTRY_LENGTH} more for each. */
const LENGTH_MAX = 4 * 1024 * 1024;
const ENTRY_LENGTH = 128;

/** Texts that operators leave at a NameServer, by namespace and key. In memory only. */
export class KvConfig {
  readonly #namespaces = new Map<string, Map<string, string>>();
  #length = 0;

  /** Of its limit, from 0 to 1. */
  get usedShare(): number {
    return this.#length / LENGTH_MAX;
  }

  /** Undefined when it has no entry. */
  namespace(namespace: string): ReadonlyMap<string, string> | undefined {
    return this.#namespaces.get(namespace);
  }

  /** @param value undefined deletes it. @throws MqError TOO_MANY_REQUESTS */
  set(namespace: string, key: string, value: string | undefined): void {
    const entries = this.#namespaces.get(namespace) ?? new Map<string, string>();
    const lengthOf = (text: string | undefined): number =>
      text === undefined ? 0 : ENTRY_LENGTH + namespace.length + key.length + text.length;
    const length = this.#length + lengthOf(value) - lengthOf(entries.get(key));
    if (length > LENGTH_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `a NameServer keeps ${LENGTH_MAX} characters of keys and values; delete some with deleteKvConfig`,
      );
    this.#length = length;
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
    if (entries.size === 0) this.#namespaces.delete(namespace);
    else this.#namespaces.set(namespace, entries);
  }
}

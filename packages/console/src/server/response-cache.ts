const MAX_ENTRIES = 256;
const MAX_CHARACTERS = 8 * 1024 * 1024;

interface Entry {
  readonly text: Promise<string>;
  /** Infinite while the response is being loaded. */
  expiresAtMs: number;
  characters: number;
}

/** Lets equal requests share one response. At its limits, the oldest entries are dropped. */
export class ResponseCache {
  readonly #entries = new Map<string, Entry>();

  get size(): number {
    return this.#entries.size;
  }

  /** @param key must identify the caller, whose permissions shape the response */
  get(key: string, keepMs: number, load: () => Promise<string>): Promise<string> {
    this.#trim();
    const found = this.#entries.get(key);
    if (found !== undefined) return found.text;
    const entry: Entry = { text: load(), expiresAtMs: Infinity, characters: 0 };
    this.#entries.set(key, entry);
    entry.text.then(
      (text) => {
        entry.expiresAtMs = performance.now() + keepMs;
        entry.characters = text.length;
        this.#trim();
      },
      () => (entry.expiresAtMs = 0),
    );
    return entry.text;
  }

  clear(): void {
    this.#entries.clear();
  }

  #trim(): void {
    const nowMs = performance.now();
    let count = 0;
    let characters = 0;
    for (const [key, entry] of [...this.#entries].reverse()) {
      const fits = count < MAX_ENTRIES && characters + entry.characters <= MAX_CHARACTERS;
      if (!fits || entry.expiresAtMs <= nowMs) this.#entries.delete(key);
      else [count, characters] = [count + 1, characters + entry.characters];
    }
  }
}

import { type Prng } from '@raftmq/base';

const PAGE_BYTES = 4096;
const SECTOR_BYTES = 512;

type Change =
  | { readonly kind: 'write'; readonly position: number; readonly data: Buffer }
  | { readonly kind: 'truncate'; readonly sizeBytes: number }
  /** The remainder of a write after a failed sync: the file has at least this size. */
  | { readonly kind: 'extend'; readonly sizeBytes: number };

/** A growable byte array; bytes past the end are zero. */
class Bytes {
  #buffer = Buffer.alloc(1024);
  sizeBytes = 0;

  write(data: Buffer, position: number): void {
    const end = position + data.length;
    this.#reserve(end);
    data.copy(this.#buffer, position);
    if (end > this.sizeBytes) this.sizeBytes = end;
  }

  resize(sizeBytes: number): void {
    this.#reserve(sizeBytes);
    if (sizeBytes < this.sizeBytes) this.#buffer.fill(0, sizeBytes, this.sizeBytes);
    this.sizeBytes = sizeBytes;
  }

  /** A view. */
  view(position: number, lengthBytes: number): Buffer {
    return this.#buffer.subarray(
      Math.min(position, this.sizeBytes),
      Math.min(position + lengthBytes, this.sizeBytes),
    );
  }

  #reserve(sizeBytes: number): void {
    if (sizeBytes <= this.#buffer.length) return;
    const grown = Buffer.alloc(Math.max(sizeBytes, this.#buffer.length * 2));
    this.#buffer.copy(grown, 0, 0, this.sizeBytes);
    this.#buffer = grown;
  }
}

/**
 * One file: its page cache, its durable content, and the unsynced changes between them.
 *
 *   changes:     w1 t2 w3 | w4 w5     a sync called at the bar makes w1 t2 w3 durable, in order
 *   power loss:  the size follows a prefix of the changes, as in a journal replay. Each unsynced
 *                page is independently kept, dropped, or torn at a 512-byte sector.
 *   failed sync: its pages are marked clean. The cache may show them until a power loss, but no
 *                later sync writes them. A new write to such a page persists the whole page.
 */
export class SimInode {
  readonly #cache = new Bytes();
  readonly #persisted = new Bytes();
  #changes: Change[] = [];
  /** Number of changes made durable or forgotten before `#changes[0]`. */
  #settled = 0;
  /** The numbers of the pages that a failed sync left only in the cache. */
  readonly #forgotten = new Set<number>();

  /** The numbers of the pages whose reads fail until they are written again. */
  readonly #unreadable = new Set<number>();

  /** As the process sees it. */
  get sizeBytes(): number {
    return this.#cache.sizeBytes;
  }

  write(data: Buffer, position: number): void {
    for (let at = position; this.#unreadable.size > 0 && at < position + data.length;) {
      this.#unreadable.delete(pageOf(at));
      at = pageEnd(at);
    }
    this.#cache.write(data, position);
    this.#changes.push(this.#withWholePages({ kind: 'write', position, data }));
  }

  truncate(sizeBytes: number): void {
    this.#cache.resize(sizeBytes);
    this.#changes.push({ kind: 'truncate', sizeBytes });
  }

  /** Changes stored bytes as a faulty disk does, without a write. The size stays. */
  corrupt(data: Buffer, position: number): void {
    for (const bytes of [this.#cache, this.#persisted])
      data.copy(bytes.view(position, data.length));
  }

  /** Gives the file these durable and readable bytes. */
  reset(data: Buffer): void {
    this.#unreadable.clear();
    for (const bytes of [this.#cache, this.#persisted]) {
      bytes.resize(0);
      bytes.write(data, 0);
    }
  }

  /** @returns a function that takes back the faults since this call, if nothing else has happened */
  save(): () => void {
    const saved = [this.#cache, this.#persisted].map(
      (bytes) => [bytes, Buffer.from(bytes.view(0, bytes.sizeBytes))] as const,
    );
    const unreadable = [...this.#unreadable];
    return () => {
      for (const [bytes, data] of saved) bytes.write(data, 0);
      this.#unreadable.clear();
      for (const page of unreadable) this.#unreadable.add(page);
    };
  }

  /** Shortens the file as a faulty file system does. */
  cutOff(sizeBytes: number): void {
    for (const bytes of [this.#cache, this.#persisted])
      bytes.resize(Math.min(sizeBytes, bytes.sizeBytes));
  }

  /** Loses the page at `position`. Reads of it fail until a write replaces its sector. */
  makeUnreadable(position: number): void {
    this.corrupt(Buffer.alloc(PAGE_BYTES), pageOf(position) * PAGE_BYTES);
    this.#unreadable.add(pageOf(position));
  }

  isReadable(position: number, lengthBytes: number): boolean {
    const end = Math.min(position + lengthBytes, this.sizeBytes);
    for (const page of this.#unreadable)
      if (page * PAGE_BYTES < end && page >= pageOf(position) && position < end) return false;
    return true;
  }

  /** A copy. */
  read(position: number, lengthBytes: number): Buffer {
    return Buffer.from(this.#cache.view(position, lengthBytes));
  }

  /** How far a sync that is called now reaches. */
  mark(): number {
    return this.#settled + this.#changes.length;
  }

  /** Makes the changes before `mark` durable. */
  sync(mark: number): void {
    const count = Math.max(0, mark - this.#settled);
    for (let i = 0; i < count; i++) apply(this.#persisted, this.#changes[i]!);
    this.#changes = this.#changes.slice(count);
    this.#settled += count;
  }

  /** Fails the sync that was called at `mark`: the kernel marks its dirty pages clean. */
  failSync(mark: number): void {
    const count = Math.max(0, mark - this.#settled);
    for (let i = 0; i < count; i++) {
      const change = this.#changes[i]!;
      if (change.kind !== 'write') continue;
      const end = change.position + change.data.length;
      for (let at = change.position; at < end; at = pageEnd(at)) this.#forgotten.add(pageOf(at));
      this.#changes[i] = { kind: 'extend', sizeBytes: end };
    }
    // What came since has made its pages dirty again.
    for (let i = count; i < this.#changes.length; i++) {
      const change = this.#changes[i]!;
      if (change.kind === 'write') this.#changes[i] = this.#withWholePages(change);
    }
  }

  /** Simulates memory pressure: some of these pages revert to their durable content. */
  evictForgotten(random: Prng): void {
    for (const page of [...this.#forgotten]) {
      if (!random.withProbability(0.5)) continue;
      this.#forgotten.delete(page);
      const at = page * PAGE_BYTES;
      const shown = Buffer.alloc(Math.min(PAGE_BYTES, Math.max(0, this.#cache.sizeBytes - at)));
      this.#persisted.view(at, shown.length).copy(shown);
      if (shown.length > 0) this.#cache.write(shown, at);
    }
  }

  /** The kernel writes whole pages, so a write to a forgotten page persists all of that page. */
  #withWholePages(change: Extract<Change, { kind: 'write' }>): Change {
    if (this.#forgotten.size === 0) return change;
    let from = change.position;
    let end = change.position + change.data.length;
    for (let at = change.position; at < change.position + change.data.length; at = pageEnd(at)) {
      if (!this.#forgotten.delete(pageOf(at))) continue;
      from = Math.min(from, pageOf(at) * PAGE_BYTES);
      end = Math.max(end, Math.min(pageEnd(at), this.#cache.sizeBytes));
    }
    return { kind: 'write', position: from, data: this.read(from, end - from) };
  }

  /** Whether any bytes are durable. */
  get isDurable(): boolean {
    return this.#persisted.sizeBytes > 0;
  }

  durableBytes(): Buffer {
    return Buffer.from(this.#persisted.view(0, this.#persisted.sizeBytes));
  }

  holdsDurably(offset: number, bytes: Buffer): boolean {
    return this.#persisted.view(offset, bytes.length).equals(bytes);
  }

  powerLoss(random: Prng): void {
    if (this.#changes.length === 0 && this.#cache.sizeBytes === this.#persisted.sizeBytes) {
      // Nothing changed since the last sync, unless a failed sync left data only in the cache.
      if (
        this.#cache
          .view(0, this.#cache.sizeBytes)
          .equals(this.#persisted.view(0, this.#persisted.sizeBytes))
      )
        return;
    }
    const keep = random.pick(KEEP_FRACTIONS);
    const sizesThrough = random.integer(0, this.#changes.length);
    this.#changes.forEach((change, i) => {
      if (change.kind !== 'write') {
        if (i < sizesThrough) apply(this.#persisted, change);
        return;
      }
      const end = change.position + change.data.length;
      if (i < sizesThrough && end > this.#persisted.sizeBytes) this.#persisted.resize(end);
      this.#keepPages(change.data, change.position, keep, random);
    });
    this.#settled += this.#changes.length;
    this.#changes = [];
    this.#forgotten.clear();
    this.#cache.resize(0);
    this.#cache.write(this.#persisted.view(0, this.#persisted.sizeBytes), 0);
  }

  #keepPages(data: Buffer, position: number, keep: number, random: Prng): void {
    const end = Math.min(position + data.length, this.#persisted.sizeBytes);
    for (let at = position; at < end; at = pageEnd(at)) {
      const through = Math.min(pageEnd(at), end);
      if (!random.withProbability(keep)) continue;
      const tornAt = random.withProbability(0.3)
        ? at - (at % SECTOR_BYTES) + SECTOR_BYTES * random.integer(0, 7)
        : through;
      const keptEnd = Math.min(through, tornAt);
      if (keptEnd > at) this.#persisted.write(data.subarray(at - position, keptEnd - position), at);
    }
  }
}

/** The fractions of unsynced pages that survive; one is drawn per file and power loss. */
const KEEP_FRACTIONS: readonly number[] = [0, 0, 0.3, 0.7, 1];

function pageEnd(at: number): number {
  return at - (at % PAGE_BYTES) + PAGE_BYTES;
}

function pageOf(at: number): number {
  return Math.floor(at / PAGE_BYTES);
}

function apply(target: Bytes, change: Change): void {
  if (change.kind === 'write') target.write(change.data, change.position);
  else if (change.kind === 'truncate' || change.sizeBytes > target.sizeBytes)
    target.resize(change.sizeBytes);
}

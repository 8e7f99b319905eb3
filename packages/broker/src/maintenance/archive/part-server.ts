import { crc32 } from '@raftmq/base';
import { type PartRequest, type SyncContext } from './options.js';

const CHECKSUMS_MAX = 256;

/**
 * Reads parts for other replicas. It verifies a part that is read from its start to its end: otherwise
 * they would reject a damaged copy until the next scrub, while this replica counts it as intact.
 */
export class PartServer {
  readonly #context: SyncContext;
  /** The checksum of the bytes before each recent `NAME PART OFFSET`. */
  readonly #checksums = new Map<string, number>();

  constructor(context: SyncContext) {
    this.#context = context;
  }

  async read({ name, part, at, bytesMax }: PartRequest): Promise<Buffer | null> {
    const { archive, state, limits } = this.#context;
    if (at < 0 || bytesMax <= 0 || !archive.holds(name, part)) return null;
    const sizeBytes = Math.min(bytesMax, limits.chunkBytes);
    // The store records the damage that makes a read fail.
    const bytes = await archive.readPart(name, part, at, sizeBytes).catch(() => null);
    const expected = state.tables.archive.file(name)?.[part];
    const before = at === 0 ? 0 : this.#checksums.get(`${name} ${part} ${at}`);
    if (bytes === null || expected === undefined || before === undefined) return bytes;
    const [end, checksum] = [at + bytes.length, crc32(bytes, before)];
    if (end < expected.sizeBytes && bytes.length > 0) {
      this.#checksums.set(`${name} ${part} ${end}`, checksum);
      if (this.#checksums.size > CHECKSUMS_MAX)
        this.#checksums.delete(this.#checksums.keys().next().value!);
    } else if (checksum !== expected.checksum) {
      archive.markDamaged(name, part, 'it has a wrong size or checksum');
      return null;
    }
    return bytes;
  }

  /** Call it when a damaged part was replaced. */
  reset(): void {
    this.#checksums.clear();
  }
}

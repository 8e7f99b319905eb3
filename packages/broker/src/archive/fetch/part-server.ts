import { crc32, BoundedMap } from '@raftmq/base';
import { type PartRequest, type SyncContext } from './options.js';

const CHECKSUMS_MAX = 256;

/**
 * Reads parts for other replicas, also damaged ones, whose intact blocks they can use. It verifies a part
 * that is read from its start to its end, so that this replica need not wait for the scrub to repair it.
 */
export class PartServer {
  readonly #context: SyncContext;
  /** The checksum of the bytes before each recent `NAME PART OFFSET`. */
  readonly #checksums = new BoundedMap<string, number>(CHECKSUMS_MAX);

  constructor(context: SyncContext) {
    this.#context = context;
  }

  /** @returns null if there is no such copy */
  async read(request: PartRequest): Promise<Buffer | null> {
    const { archive, limits } = this.#context;
    const { name, part, at, copy } = request;
    const sizeBytes = Math.min(request.bytesMax, limits.chunkBytes);
    if (at < 0 || sizeBytes <= 0) return null;
    // A replica asks for the second copy only if it found the first one damaged.
    if (copy === 1) await this.#verify(request);
    const held =
      copy === 0 && archive.holds(name, part) ? await this.#readHeld(request, sizeBytes) : null;
    return held ?? (await archive.repair.localCopies(name, part))[copy]?.(at, sizeBytes) ?? null;
  }

  async #verify(request: PartRequest): Promise<void> {
    const { archive, limits } = this.#context;
    for (let at = 0; archive.holds(request.name, request.part);) {
      const bytes = await this.#readHeld({ ...request, at }, limits.chunkBytes);
      if (bytes?.length !== limits.chunkBytes) return;
      at += bytes.length;
    }
  }

  async #readHeld({ name, part, at }: PartRequest, sizeBytes: number): Promise<Buffer | null> {
    const { archive, state } = this.#context;
    // The store records the damage that makes a read fail.
    const bytes = await archive.readPart(name, part, at, sizeBytes).catch(() => null);
    const expected = state.tables.archive.file(name)?.[part];
    const before = at === 0 ? 0 : this.#checksums.get(`${name} ${part} ${at}`);
    if (bytes === null || expected === undefined || before === undefined) return bytes;
    const end = at + bytes.length;
    const checksum = crc32(bytes, before);
    if (end < expected.sizeBytes && bytes.length > 0) {
      this.#checksums.set(`${name} ${part} ${end}`, checksum);
    } else if (checksum !== expected.checksum) {
      archive.markDamaged(name, part, 'it has a wrong size or checksum');
    }
    return bytes;
  }

  /** Call it when a damaged part was replaced. */
  reset(): void {
    this.#checksums.clear();
  }
}

import { type Prng } from '@raftmq/base';
import { type ArchiveBucket, type ArchivePart } from '@raftmq/broker-store';
import { type BrokerNode } from '../broker/client-network.js';
import { SimInode } from '../sim-inode.js';
import { type World } from '../world.js';
import { type Step, type StepFaults } from './steps.js';

interface SimBucketOptions {
  readonly world: World;
  readonly random: Prng;
  readonly faults: StepFaults;
  readonly unitMs: number;
  /** Whether the committed catalog has a file at this location. */
  readonly isListed: (location: string) => boolean;
}

/**
 * An S3 bucket with outages, late requests, lost responses, hanging objects, refused writes, and
 * writes that store wrong bytes.
 */
export class SimBucket {
  readonly objects = new Map<string, SimInode>();
  readonly #markers = new Set<string>();
  downUntilMs = 0;
  fullUntilMs = 0;
  /** Until then, reads of the object get no response. */
  readonly hangsUntilMs = new Map<string, number>();
  /** When a request of the node last failed or was late, other than for a hanging object. */
  readonly troubleAtMs = new Map<BrokerNode, number>();
  /** By object: what was written, and the nodes that have read its start while it was intact. */
  readonly #uploads = new Map<string, { bytes: Buffer; readers: Set<BrokerNode> }>();
  readonly #options: SimBucketOptions;
  readonly #written = new Set<string>();
  readonly #removed = new Set<string>();

  constructor(options: SimBucketOptions) {
    this.#options = options;
  }

  /** Whether the node has begun to read the object while it was intact. */
  wasReadIntact(node: BrokerNode, path: string): boolean {
    return this.#uploads.get(path)?.readers.has(node) === true;
  }

  /** The bucket as the current process of a node sees it. A request outlives its process. */
  attach(node: BrokerNode): ArchiveBucket {
    const { world, random, faults, unitMs } = this.#options;
    const { simProcess } = node;
    const troubled = (forMs = 0): void =>
      void this.troubleAtMs.set(
        node,
        Math.max(this.troubleAtMs.get(node) ?? 0, world.nowMs + forMs),
      );
    const latencyMs = (): number => {
      const isLate = faults.strikes(0.01);
      if (isLate) troubled(unitMs * 3);
      return unitMs * random.next() * (isLate ? 3 : 0.03);
    };
    const lasts = (untilMs = 0): boolean => faults.isActive && world.nowMs < untilMs;
    const call = <T>(
      step: Step | null,
      path: string,
      effect: () => T,
      isRefused = (): boolean => false,
    ): Promise<T> =>
      new Promise((resolve, reject) => {
        world.schedule(latencyMs(), null, `${step ?? 'bucket: check'} ${path}`, () => {
          if (step === 'bucket: read' && lasts(this.hangsUntilMs.get(path))) return;
          const isDown = lasts(this.downUntilMs) || isRefused();
          const value = isDown ? undefined : effect();
          if (!isDown && step !== null) faults.after(step, node);
          const fails = isDown || faults.strikes(0.02);
          if (fails) faults.count('bucket error');
          if (fails) troubled();
          if (fails && random.withProbability(0.5)) return;
          world.schedule(latencyMs(), simProcess, 'bucket response', () =>
            fails ? reject(new Error('503 Service Unavailable')) : resolve(value!),
          );
        });
      });
    return {
      write: async (path, chunks) => {
        await call(
          'bucket: start upload',
          path,
          () => undefined,
          () => lasts(this.fullUntilMs),
        );
        const all: Buffer[] = [];
        for await (const chunk of chunks) all.push(chunk);
        await call(`bucket: write ${partOf(path)}`, path, () => this.#write(path, all));
      },
      read: (path, at, sizeBytes) =>
        call(
          'bucket: read',
          path,
          () => this.#read(node, path, at, sizeBytes),
          // An unreadable page fails requests while the faults last, and then reads as zeros.
          () => faults.isActive && this.objects.get(path)?.isReadable(at, sizeBytes) === false,
        ),
      remove: (path) => call(`bucket: delete ${partOf(path)}`, path, () => this.#remove(path)),
      checkAccess: (path) => call(null, path, () => undefined),
    };
  }

  #read(node: BrokerNode, path: string, at: number, sizeBytes: number): Buffer | null {
    if (this.#markers.has(path)) return Buffer.alloc(sizeBytes);
    const object = this.objects.get(path);
    if (object === undefined || object.sizeBytes < at + sizeBytes) return null;
    const upload = this.#uploads.get(path)!;
    if (at === 0 && object.holdsDurably(0, upload.bytes)) upload.readers.add(node);
    const bytes = object.read(at, sizeBytes);
    if (object.isReadable(at, sizeBytes)) return bytes;
    return Buffer.from(bytes.map((byte, i) => (object.isReadable(at + i, 1) ? byte : 0)));
  }

  #write(path: string, chunks: readonly Buffer[]): void {
    const { world, random, faults } = this.#options;
    const bytes = Buffer.concat(chunks);
    // The marker of a folder has no data, and is never deleted.
    if (!isPart(path)) {
      this.#markers.add(path);
      return;
    }
    if (this.#written.has(path)) world.report('objects-kept', `${path} is written again`);
    this.#written.add(path);
    if (faults.strikes(0.03)) bytes[random.integer(0, bytes.length - 1)]! ^= 1;
    // A real deletion waits a day, and no request is that late.
    if (this.#removed.has(path)) return;
    const object = new SimInode();
    object.reset(bytes);
    this.objects.set(path, object);
    this.#uploads.set(path, { bytes, readers: new Set() });
  }

  #remove(path: string): void {
    const { world, isListed } = this.#options;
    if (isListed(path.slice(0, path.lastIndexOf('.'))))
      world.report('objects-kept', `${path} is deleted while the catalog lists it`);
    this.#removed.add(path);
    this.objects.delete(path);
  }
}

function isPart(path: string): boolean {
  return /\.(data|index)$/.test(path);
}

function partOf(path: string): ArchivePart {
  return path.endsWith('.data') ? 'data' : 'index';
}

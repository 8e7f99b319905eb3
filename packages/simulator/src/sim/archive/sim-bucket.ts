import { type Prng } from '@raftmq/base';
import { type ArchiveBucket, type ArchivePart } from '@raftmq/broker-store';
import { type BrokerNode } from '../broker/client-network.js';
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

/** An S3 bucket with outages, late requests, lost responses and writes that store wrong bytes. */
export class SimBucket {
  readonly objects = new Map<string, Buffer>();
  downUntilMs = 0;
  readonly #options: SimBucketOptions;
  readonly #written = new Set<string>();
  readonly #removed = new Set<string>();

  constructor(options: SimBucketOptions) {
    this.#options = options;
  }

  /** The bucket as the current process of a node sees it. A request outlives its process. */
  attach(node: BrokerNode): ArchiveBucket {
    const { world, random, faults, unitMs } = this.#options;
    const { simProcess } = node;
    const latencyMs = (): number => unitMs * random.next() * (faults.strikes(0.01) ? 3 : 0.03);
    const call = <T>(step: Step | null, path: string, effect: () => T): Promise<T> =>
      new Promise((resolve, reject) => {
        world.schedule(latencyMs(), null, `${step ?? 'bucket: check'} ${path}`, () => {
          const isDown = faults.isActive && world.nowMs < this.downUntilMs;
          const value = isDown ? undefined : effect();
          if (!isDown && step !== null) faults.after(step, node);
          const fails = isDown || faults.strikes(0.02);
          if (fails) faults.count('bucket error');
          if (fails && random.withProbability(0.5)) return;
          world.schedule(latencyMs(), simProcess, 'bucket response', () =>
            fails ? reject(new Error('503 Service Unavailable')) : resolve(value!),
          );
        });
      });
    return {
      write: async (path, chunks) => {
        await call('bucket: start upload', path, () => undefined);
        const all: Buffer[] = [];
        for await (const chunk of chunks) all.push(chunk);
        await call(`bucket: write ${partOf(path)}`, path, () => this.#write(path, all));
      },
      read: (path, at, sizeBytes) =>
        call(
          'bucket: read',
          path,
          () => this.objects.get(path)?.subarray(at, at + sizeBytes) ?? null,
        ),
      remove: (path) => call(`bucket: delete ${partOf(path)}`, path, () => this.#remove(path)),
      checkAccess: (path) => call(null, path, () => undefined),
    };
  }

  #write(path: string, chunks: readonly Buffer[]): void {
    const { world, random, faults } = this.#options;
    const bytes = Buffer.concat(chunks);
    if (this.#written.has(path)) world.report('objects-kept', `${path} is written again`);
    this.#written.add(path);
    if (faults.strikes(0.03)) bytes[random.integer(0, bytes.length - 1)]! ^= 1;
    // A real deletion waits a day, and no request is that late.
    if (!this.#removed.has(path)) this.objects.set(path, bytes);
  }

  #remove(path: string): void {
    const { world, isListed } = this.#options;
    if (isListed(path.slice(0, path.lastIndexOf('.'))))
      world.report('objects-kept', `${path} is deleted while the catalog lists it`);
    this.#removed.add(path);
    this.objects.delete(path);
  }
}

function partOf(path: string): ArchivePart {
  return path.endsWith('.data') ? 'data' : 'index';
}

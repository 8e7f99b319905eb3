/* What the comparisons need from a load generator, and the implementation for RaftMQ. */
import {
  BenchSender,
  consumersOf,
  LoadRecorder,
  openTarget,
  pullersOf,
  runReads,
  runSends,
  topicNames,
  type BenchTarget,
  type MessageField,
} from '@raftmq/cli';
import { type BenchResult } from '../soak/programs.js';

/** A load ends at the first of these limits. */
interface End {
  readonly durationMs: number;
  /** Messages; 0 = no limit. */
  readonly count: number;
}

export interface Sends {
  /** Of each body. */
  readonly sizeBytes: number;
  /** Messages per request. */
  readonly batch: number;
  /** Requests in flight. */
  readonly concurrency: number;
  /** Messages per second; 0 = as fast as they are acknowledged. */
  readonly rate: number;
}

/**
 * `pull` acknowledges nothing. `ack` acknowledges every message, in the client's cheapest way.
 * `confirm` sends one acknowledgment per message, and counts the message after the response.
 */
export type ReadMode = 'pull' | 'ack' | 'confirm';

/** A long-lived client that works on the topics of its last `create`. */
export interface LoadClient {
  /** Creates one topic, or several topics with one queue each. */
  create(topic: string, topics: number): Promise<unknown>;
  send(load: Sends & End): Promise<BenchResult>;
  /** Reads from the first message on, as a new consumer group. */
  read(load: { readonly mode: ReadMode } & End): Promise<BenchResult>;
}

export const sendsOf = (
  sizeBytes: number,
  batch: number,
  concurrency: number,
  rate = 0,
): Sends => ({
  sizeBytes,
  batch,
  concurrency,
  rate,
});

interface BenchClientOptions {
  readonly endpoints: string;
  readonly fields: readonly MessageField[];
  readonly headers: 'java' | 'raftmq';
  /** Messages per pull. */
  readonly pullBatch: number;
  /** Polls in flight. */
  readonly polls: number;
  /** The replica that gets all sends. Default: the first in the route. */
  readonly replica?: string;
}

const RECEIVE_BATCH = 32;
const NEVER = new AbortController().signal;

/** Runs a load, and prints its first failure. */
export async function recorded(
  load: (recorder: LoadRecorder) => Promise<unknown>,
): Promise<BenchResult> {
  const recorder = new LoadRecorder(0);
  const startMs = performance.now();
  await load(recorder);
  if (recorder.failed > 0) process.stderr.write(`${recorder.firstFailure}\n`);
  return recorder.result(performance.now() - startMs);
}

/** The load generator of `raftmq bench`, in this process, so that it stays JIT-compiled. */
export class BenchClient implements LoadClient {
  readonly #options: BenchClientOptions;
  #producer: BenchTarget | null = null;
  #groups = 0;

  constructor(options: BenchClientOptions) {
    this.#options = options;
  }

  async create(topic: string, topics: number): Promise<void> {
    await this.close();
    this.#producer = await this.#open(topicNames(topic, topics), '');
  }

  send(load: Sends & End): Promise<BenchResult> {
    const { fields, replica } = this.#options;
    const producer = this.#producer!;
    const route = producer.brokers(producer.topics[0]!);
    const pinned = route.map((broker) => ({ ...broker, addresses: [replica ?? ''] }));
    const target = replica === undefined ? producer : { ...producer, brokers: () => pinned };
    const sender = new BenchSender(target, { ...load, fields });
    return recorded((recorder) => runSends(sender, { ...load, signal: NEVER }, recorder));
  }

  async read({ mode, ...end }: { readonly mode: ReadMode } & End): Promise<BenchResult> {
    const { topics } = this.#producer!;
    const { pullBatch, polls } = this.#options;
    const group = `${topics[0]}-${this.#groups++}`;
    const target = await this.#open(topics, group);
    const shape = { group, batch: RECEIVE_BATCH, ackBatch: mode === 'ack' ? RECEIVE_BATCH : 1 };
    const reads =
      mode === 'pull' ? pullersOf(target, group, pullBatch) : consumersOf(target, shape, polls);
    const measure = async (): Promise<BenchResult> => {
      // From the first message on, as with the other brokers: a new group is not what is compared.
      await reads[0]!(NEVER);
      return recorded((recorder) => runReads(reads, { ...end, signal: NEVER }, recorder));
    };
    return measure().finally(() => target.core.stop());
  }

  async close(): Promise<void> {
    await this.#producer?.core.stop();
  }

  #open(topics: readonly string[], group: string): Promise<BenchTarget> {
    const { endpoints, headers } = this.#options;
    const queues = topics.length > 1 ? 1 : null;
    return openTarget({ connection: { endpoints }, topics, queues, group, headers });
  }
}

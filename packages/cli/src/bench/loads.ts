/* The loads of `raftmq bench`. The benchmarks in `test/bench` run them without the command. */
import { setMaxListeners } from 'node:events';
import { errorText } from '@raftmq/base';
import { type ReceivedMessage } from '@raftmq/protocol';
import { runLoad } from './pacer.js';
import { pullsOf } from './puller.js';
import { BenchReceiver, type ReceiveShape } from './receiver.js';
import { type LoadRecorder } from './recorder.js';
import { type BenchSender } from './sender.js';
import { type BenchTarget } from './target.js';

const POLL_MS = 1_000;

/** When a load ends: at the first of these limits. */
export interface LoadEnd {
  readonly durationMs: number;
  /** Messages; 0 = no limit. Requests are never split, so a load can exceed it. */
  readonly count: number;
  readonly signal: AbortSignal;
}

/** How fast requests are sent. */
export interface SendPace {
  /** Requests in flight. */
  readonly concurrency: number;
  /** Messages per second; 0 = closed loop. */
  readonly rate: number;
}

/**
 * Sends, and records each latency from the scheduled start of the request.
 *
 * @returns the number of requests that were due but never started
 */
export function runSends(
  sender: BenchSender,
  { concurrency, rate, durationMs, count, signal }: SendPace & LoadEnd,
  recorder: Pick<LoadRecorder, 'succeeded' | 'failedWith'>,
): Promise<number> {
  const { batch } = sender;
  const maxRequests = count === 0 ? Infinity : Math.ceil(count / batch);
  return runLoad(
    { concurrency, requestsPerSecond: rate / batch, durationMs, maxRequests, signal },
    async (intendedMs) => {
      try {
        await sender.send(intendedMs);
        recorder.succeeded(batch, performance.now() - intendedMs);
      } catch (error) {
        recorder.failedWith(batch, errorText(error));
      }
    },
  );
}

interface BacklogOptions extends Omit<LoadEnd, 'durationMs'> {
  /** The backlog's percentage of all messages, 1 to 100. */
  readonly backlogPercent: number;
  /** Requests in flight. */
  readonly concurrency: number;
}

/**
 * Sends `count` messages with `backlog`, evenly mixed with those of `other`.
 *
 * @param onSent receives the number of backlog messages so far
 * @throws MqError of the first send that fails
 */
export async function writeBacklog(
  backlog: BenchSender,
  other: BenchSender,
  { count, backlogPercent, concurrency, signal }: BacklogOptions,
  onSent: (messages: number) => void = () => undefined,
): Promise<void> {
  let ownMessages = 0;
  let otherMessages = 0;
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    while (ownMessages < count && failures.length === 0 && !signal.aborted) {
      const isOwn = ownMessages * (100 - backlogPercent) <= otherMessages * backlogPercent;
      if (isOwn) ownMessages += backlog.batch;
      else otherMessages += other.batch;
      await (isOwn ? backlog : other).send(performance.now()).catch((error: unknown) => {
        failures.push(error);
      });
      if (isOwn) onSent(ownMessages);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  if (failures.length > 0) throw failures[0];
}

/** Reads a batch. `refused` counts the messages whose acknowledgment was rejected. */
export type Read = (
  signal: AbortSignal,
) => Promise<{ messages: readonly ReceivedMessage[]; refused: number }>;

/** One receiver for each poll in flight. Every topic gets at least one. */
export function receiversOf(
  target: BenchTarget,
  shape: ReceiveShape,
  concurrency: number,
): BenchReceiver[] {
  const receivers = target.topics.map((topic) => new BenchReceiver(target, topic, shape, POLL_MS));
  const length = Math.max(concurrency, receivers.length);
  return Array.from({ length }, (_, i) => receivers[i % receivers.length]!);
}

/** Reads that receive and acknowledge; see {@link receiversOf}. */
export function consumersOf(target: BenchTarget, shape: ReceiveShape, concurrency: number): Read[] {
  return receiversOf(target, shape, concurrency).map((receiver) => async (signal) => {
    const received = await receiver.receive(signal);
    const { messages } = received;
    return { messages, refused: messages.length - (await receiver.ack(received)) };
  });
}

/** One read for each queue, which pulls from the queue's first message on. */
export function pullersOf(target: BenchTarget, group: string, batch: number): Read[] {
  return target.topics
    .flatMap((topic) => pullsOf(target, topic, group, batch, POLL_MS))
    .map((pull) => async (signal) => ({ messages: await pull(signal), refused: 0 }));
}

/**
 * Runs all reads concurrently, each in a loop, and sets the recorder's mean body size.
 *
 * @returns the milliseconds from the last message, or else from the start, to the end
 */
export async function runReads(
  reads: readonly Read[],
  { durationMs, count, signal }: LoadEnd,
  recorder: LoadRecorder,
): Promise<number> {
  const over = new AbortController();
  // Every poll in flight adds a listener.
  setMaxListeners(reads.length + 1, over.signal);
  const end = (): void => over.abort();
  signal.addEventListener('abort', end, { once: true });
  if (signal.aborted) end();
  const timer = setTimeout(end, durationMs);
  let bodyBytes = 0;
  let lastMessageAtMs = performance.now();
  const work = async (read: Read): Promise<void> => {
    while (!over.signal.aborted) {
      const beginMs = performance.now();
      try {
        const { messages, refused } = await read(over.signal);
        if (messages.length === 0) continue;
        lastMessageAtMs = performance.now();
        recorder.succeeded(messages.length - refused, lastMessageAtMs - beginMs);
        for (const message of messages) bodyBytes += message.body.length;
        if (refused > 0) recorder.failedWith(refused, 'not acknowledged');
        if (count > 0 && recorder.ok >= count) end();
      } catch (error) {
        if (!over.signal.aborted) recorder.failedWith(1, errorText(error));
      }
    }
  };
  await Promise.all(reads.map(work));
  clearTimeout(timer);
  signal.removeEventListener('abort', end);
  recorder.sizeBytes = recorder.ok === 0 ? 0 : bodyBytes / recorder.ok;
  return performance.now() - lastMessageAtMs;
}

import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import {
  decodeAckMessageRequest,
  decodeSendMessageRequest,
  encodeStatusResponse,
  OK_STATUS,
} from '@raftmq/protocol';
import { MemoryOutput } from '../testing.js';
import { consumersOf, runReads, runSends, writeBacklog } from './loads.js';
import { runLoad } from './pacer.js';
import { LoadRecorder, printResult } from './recorder.js';
import { MESSAGE_FIELDS, SendTemplate, STAMP_BYTES } from './send-template.js';
import { BenchSender } from './sender.js';
import { type BenchTarget } from './target.js';

const context = { peer: '', nowMs: 0 };

describe('SendTemplate', () => {
  test('every copy is a valid request with ids of its own and a stamp', () => {
    const prefix = '01'.padEnd(26, 'A');
    const template = new SendTemplate('bench', 3, 100, prefix);
    const first = decodeSendMessageRequest(template.next(12.5), context);
    const second = decodeSendMessageRequest(template.next(99), context);
    const ids = [...first.messages, ...second.messages].map((message) => message.messageId);
    expect(new Set(ids).size).toBe(6);
    for (const id of ids) expect(id).toMatch(/^01A{24}[0-9A-F]{8}$/);
    for (const message of first.messages) {
      expect(message.body).toHaveLength(100);
      expect(message.body.subarray(0, 8).equals(template.runId)).toBe(true);
      expect(message.body.readDoubleBE(8)).toBe(12.5);
    }
    expect(second.messages[2]!.body.readDoubleBE(8)).toBe(99);
    expect(second.topicName).toBe('bench');
  });

  test('a released request is reused with new ids and a new stamp', () => {
    const template = new SendTemplate('bench', 2, 100, '01'.padEnd(26, 'A'));
    const idsOf = (bytes: Buffer): string[] =>
      decodeSendMessageRequest(bytes, context).messages.map(({ messageId }) => messageId);
    const request = template.next(1);
    const ids = idsOf(request);
    template.recycle(request);
    const again = template.next(2);
    expect(again).toBe(request);
    expect(idsOf(again).filter((id) => ids.includes(id))).toEqual([]);
    expect(decodeSendMessageRequest(again, context).messages[1]!.body.readDoubleBE(8)).toBe(2);
    expect(template.next(3)).not.toBe(again);
  });

  test('a body shorter than the stamp is left alone', () => {
    const template = new SendTemplate('bench', 2, STAMP_BYTES - 1, 'ID');
    const [a, b] = [template.next(1), template.next(2)].map(
      (bytes) => decodeSendMessageRequest(bytes, context).messages[1]!.body,
    );
    expect(a!.equals(b!)).toBe(true);
  });
});

describe('runLoad', () => {
  const never = new AbortController().signal;
  beforeEach(() => {
    jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask', 'setImmediate'] });
  });
  afterEach(() => {
    jest.useRealTimers();
  });

  test('keeps the concurrency constant in a closed loop', async () => {
    let running = 0;
    let most = 0;
    let done = 0;
    const enough = new AbortController();
    const notStarted = await runLoad(
      { concurrency: 4, requestsPerSecond: 0, durationMs: 60_000, signal: enough.signal },
      async () => {
        most = Math.max(most, ++running);
        await new Promise((resolve) => setImmediate(resolve));
        running--;
        if (++done === 20) enough.abort();
      },
    );
    expect(most).toBe(4);
    expect(running).toBe(0);
    expect(done).toBeGreaterThanOrEqual(20);
    expect(notStarted).toBe(0);
  });

  test('with a rate, start times are fixed in advance', async () => {
    const fromMs = performance.now();
    const intended: number[] = [];
    const load = runLoad(
      { concurrency: 100, requestsPerSecond: 500, durationMs: 100, signal: never },
      (intendedMs) => {
        intended.push(intendedMs - fromMs);
        return Promise.resolve();
      },
    );
    await jest.advanceTimersByTimeAsync(101);
    expect(await load).toBe(0);
    expect(intended).toEqual(Array.from({ length: 50 }, (_, i) => 2 * i));
  });

  test('a server that does not respond does not move the later start times', async () => {
    const fromMs = performance.now();
    const waiting: (() => void)[] = [];
    const intended: number[] = [];
    const load = runLoad(
      { concurrency: 2, requestsPerSecond: 1_000, durationMs: 600, signal: never },
      (intendedMs) => {
        intended.push(intendedMs - fromMs);
        return new Promise<void>((resolve) => waiting.push(resolve));
      },
    );
    await jest.advanceTimersByTimeAsync(30);
    expect(intended).toEqual([0, 1]);
    waiting.shift()!();
    await jest.advanceTimersByTimeAsync(0);
    expect(intended).toEqual([0, 1, 2]);
    await jest.advanceTimersByTimeAsync(600);
    for (const respond of waiting.splice(0)) respond();
    expect(await load).toBe(597);
  });

  test('ends early when stopped', async () => {
    const controller = new AbortController();
    const load = runLoad(
      { concurrency: 1, requestsPerSecond: 0, durationMs: 3_600_000, signal: controller.signal },
      () => new Promise((resolve) => setImmediate(resolve)),
    );
    controller.abort();
    expect(await load).toBe(0);
  });
});

describe('LoadRecorder', () => {
  test('the result is one line with fixed names', () => {
    const recorder = new LoadRecorder(1000);
    for (let i = 1; i <= 1000; i++) recorder.succeeded(1, i / 10);
    recorder.failedWith(3, 'no leader');
    recorder.failedWith(1, 'later');
    const output = new MemoryOutput();
    expect(printResult(output, recorder, 2_000, true)).toBe(0);
    const line = output.dataLines.at(-1)!;
    expect(line).toMatch(
      /^\{"ok":1000,"failed":4,"messagesPerSecond":500,"bytesPerSecond":500000,"latencyMs":\{"p50":[\d.]+,"p99":[\d.]+,"p999":[\d.]+,"max":[\d.]+\}\}$/,
    );
    const { latencyMs } = recorder.result(2_000);
    expect(latencyMs.p50).toBeCloseTo(50, 0);
    expect(latencyMs.p99).toBeCloseTo(99, 0);
    expect(latencyMs.max).toBeCloseTo(100, 0);
    expect(output.noteLines).toEqual(['first failure: no leader']);
  });

  test('counts each message of a batch, and clamps latencies to the histogram range', () => {
    const recorder = new LoadRecorder(1);
    recorder.succeeded(10, 1e9);
    recorder.succeeded(1, 0);
    expect(recorder.result(1_000)).toMatchObject({ ok: 11, messagesPerSecond: 11 });
    expect(recorder.result(1_000).latencyMs.max).toBeCloseTo(600_000, -3);
  });

  test('a run without completed operations fails', () => {
    const recorder = new LoadRecorder(1);
    const output = new MemoryOutput();
    expect(printResult(output, recorder, 0, false)).toBe(1);
    expect(output.dataLines[0]).toBe('0 messages done, 0 failed');
  });

  test('a progress line covers the time since the previous one', () => {
    const recorder = new LoadRecorder(1);
    recorder.succeeded(2_500, 4);
    expect(recorder.progress(1_000, 1_000)).toBe('   1 s       2,500 msg/s  p99 4.00 ms  failed 0');
    expect(recorder.progress(2_000, 1_000)).toBe('   2 s           0 msg/s  p99 0.00 ms  failed 0');
  });
});

describe('loads', () => {
  const end = { durationMs: 60_000, signal: new AbortController().signal };
  const single = { sizeBytes: 32, batch: 1, fields: MESSAGE_FIELDS };

  /** A broker that accepts every call, and responds to each poll with five messages. */
  function targetOf(topics: readonly string[], requests: Buffer[]): BenchTarget {
    const accept = (_to: unknown, _path: string, request: Buffer): Promise<Buffer> => {
      requests.push(Buffer.from(request));
      return Promise.resolve(encodeStatusResponse(OK_STATUS));
    };
    const message = { messageId: 'A', receiptHandle: 'a', liteTopic: null, body: Buffer.alloc(8) };
    const rpc = {
      pool: { preferred: (addresses: string[]) => addresses },
      unary: accept,
      unaryAt: accept,
      receive: () => Promise.resolve({ status: OK_STATUS, messages: Array(5).fill(message) }),
    };
    const core = { rpc, resource: (name: string) => ({ namespace: '', name }) };
    const brokers = () => [{ name: 'broker-a', addresses: ['a:1'], queueId: 0, queues: 8 }];
    return { core, topics, brokers } as unknown as BenchTarget;
  }

  test('sends go to the topics in turn, each with a tag, a unique key and a property', async () => {
    const requests: Buffer[] = [];
    const sender = new BenchSender(targetOf(['a', 'b'], requests), { ...single, batch: 2 });
    await runSends(sender, { ...end, count: 6, concurrency: 8, rate: 0 }, new LoadRecorder(0));
    const sent = requests.map((request) => decodeSendMessageRequest(request, context));
    expect(sent.map(({ topicName }) => topicName)).toEqual(['a', 'b', 'a']);
    const messages = sent.flatMap((request) => request.messages);
    expect(new Set(messages.map(({ messageId }) => messageId)).size).toBe(6);
    for (const message of messages)
      expect(message).toMatchObject({
        tag: 'TagA',
        keys: [`order-${message.messageId.slice(-8)}`],
        userProperties: ['region', 'eu-west-1'],
      });
  });

  test.each([
    [1, [1, 1, 1, 1, 1]],
    [2, [2, 2, 1]],
    [32, [5]],
  ])('a poll is acknowledged in requests of at most %i', async (ackBatch, sizes) => {
    const requests: Buffer[] = [];
    const reads = consumersOf(targetOf(['a'], requests), { group: 'g', batch: 32, ackBatch }, 1);
    const recorder = new LoadRecorder(0);
    await runReads(reads, { ...end, count: 5 }, recorder);
    expect(requests.map((one) => decodeAckMessageRequest(one).entries.length)).toEqual(sizes);
    expect(recorder).toMatchObject({ ok: 5, failed: 0, sizeBytes: 8 });
  });

  test.each([
    [100, 'aaa'],
    [25, 'abbbabbba'],
  ])('a backlog of %i percent is mixed evenly', async (backlogPercent, order) => {
    const requests: Buffer[] = [];
    const senderOf = (topic: string) => new BenchSender(targetOf([topic], requests), single);
    const options = { ...end, count: 3, backlogPercent, concurrency: 2 };
    await writeBacklog(senderOf('a'), senderOf('b'), options);
    const topics = requests.map((one) => decodeSendMessageRequest(one, context).topicName);
    expect(topics.join('')).toBe(order);
  });
});

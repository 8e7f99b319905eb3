import { beforeEach, expect, test } from '@jest/globals';
import { ResponseStream } from './response-stream.js';
import { type ClientCall } from './client-call.js';
import { RpcError } from '../status.js';

const KIB = 1024;

let events: string[] = [];
let responses: ResponseStream;

beforeEach(() => {
  events = [];
  responses = new ResponseStream();
  const call = {
    pause: () => events.push('pause'),
    resume: () => events.push('resume'),
    fail(error: Error) {
      events.push(`fail ${(error as RpcError).status}`);
      responses.closed(error);
    },
  };
  responses.attach(call as unknown as ClientCall);
});

const done = { value: undefined, done: true };

test('messages are buffered for the reader, in order, followed by the end', async () => {
  responses.message(Buffer.from('a'));
  responses.message(Buffer.alloc(0));
  expect((await responses.next()).value?.toString()).toBe('a');
  expect((await responses.next()).value?.length).toBe(0);
  const next = responses.next();
  responses.message(Buffer.from('c'));
  expect((await next).value?.toString()).toBe('c');
  const last = responses.next();
  responses.closed(null);
  expect(await last).toEqual(done);
  expect(await responses.next()).toEqual(done);
  expect(events).toEqual([]);
});

test('a failure is reported once, after the received messages', async () => {
  responses.message(Buffer.from('a'));
  responses.closed(new RpcError('ABORTED', 'no'));
  expect((await responses.next()).value?.toString()).toBe('a');
  await expect(responses.next()).rejects.toMatchObject({ status: 'ABORTED' });
  expect(await responses.next()).toEqual(done);
});

test('a waiting reader is notified of a failure', async () => {
  const next = responses.next();
  responses.closed(new RpcError('ABORTED', 'no'));
  await expect(next).rejects.toMatchObject({ status: 'ABORTED' });
});

test('backpressure pauses a fast server at 1 MiB, and resumes it at half of that', async () => {
  let count = 0;
  while (events.length === 0) {
    responses.message(Buffer.alloc(64 * KIB));
    count++;
  }
  expect([count, events]).toEqual([16, ['pause']]);
  // What was in flight still comes.
  responses.message(Buffer.alloc(64 * KIB));
  for (let i = 0; i < 9; i++) await responses.next();
  expect(events).toEqual(['pause']);
  await responses.next();
  expect(events).toEqual(['pause', 'resume']);
  for (let i = 0; i < 7; i++) await responses.next();
  expect(events).toEqual(['pause', 'resume']);
});

test('empty messages count toward the buffer limit', () => {
  let count = 0;
  while (events.length === 0 && count < 1_000_000) {
    responses.message(Buffer.alloc(0));
    count++;
  }
  expect(count).toBeLessThan(10_000);
});

test('leaving the loop early cancels the call and ends the iterator', async () => {
  responses.message(Buffer.from('a'));
  responses.message(Buffer.from('b'));
  for await (const message of responses) {
    expect(message.toString()).toBe('a');
    break;
  }
  expect(events).toEqual(['fail CANCELLED']);
  expect(await responses.next()).toEqual(done);
});

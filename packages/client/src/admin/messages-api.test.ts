import { expect, test } from '@jest/globals';
import { gzipSync } from 'node:zlib';
import { type AdminCalls, type FanOutOptions } from './admin-calls.js';
import { messageNotFound, MessagesApi } from './messages-api.js';

interface RecordedRequest {
  readonly method: string;
  readonly request: Record<string, unknown>;
  readonly group: string | undefined;
}

/** Broker groups a and b, whose responses come from `respond`. */
function adminOf(respond: (recorded: RecordedRequest, group: string) => object): {
  readonly admin: MessagesApi;
  readonly recorded: RecordedRequest[];
} {
  const recorded: RecordedRequest[] = [];
  const gather = (method: string, request: object, { brokerGroup: group }: FanOutOptions) => {
    const call = { method, request: request as Record<string, unknown>, group };
    recorded.push(call);
    const groups = group === undefined ? ['a', 'b'] : [group];
    return Promise.resolve({
      responses: groups.map((name) => ({ brokerGroup: name, response: respond(call, name) })),
      missing: [],
    });
  };
  return { admin: new MessagesApi({ gather } as unknown as AdminCalls), recorded };
}

const wire = (messageId: string, storeTimestamp: number, fields: object = {}): object => ({
  state: 'VISIBLE',
  messageId,
  storeTimestamp,
  position: storeTimestamp,
  userProperties: [{ name: 'color', value: 'red' }],
  body: Buffer.from('b'),
  bodySize: 1,
  gzip: false,
  ...fields,
});
const ids = (found: { readonly messages: readonly { readonly messageId: string }[] }): string[] =>
  found.messages.map(({ messageId }) => messageId);

test('a query by key reads all pages of every group, and merges them, newest first', async () => {
  const { admin, recorded } = adminOf(({ method, request }, group) => {
    if (method === 'ListTopics') return {};
    const { beforePosition } = request;
    if (group === 'b') return { messages: [wire('b', 25)], nextPosition: 0, missingBytes: 4 };
    return beforePosition === 0
      ? { messages: [wire('a3', 30), wire('a2', 20)], nextPosition: 20, missingBytes: 0 }
      : { messages: [wire('a1', 10)], nextPosition: 0, missingBytes: 0 };
  });
  const found = await admin.findByKey({ topic: 't', key: 'k', count: 5 });
  expect(ids(found)).toEqual(['a3', 'b', 'a2', 'a1']);
  expect(found).toMatchObject({ more: false, missingBytes: 4 });
  expect(found.messages[0]!.userProperties).toEqual({ color: 'red' });
  const pages = recorded.filter(({ group }) => group === 'a').map(({ request }) => request);
  expect(pages).toMatchObject([
    { beforePosition: 0, countMax: 5 },
    { beforePosition: 20, countMax: 3 },
  ]);
  const two = await admin.findByKey({ topic: 't', key: 'k', count: 2 });
  expect(ids(two)).toEqual(['a3', 'b']);
  expect(two.more).toBe(true);
});

test('a list from the end keeps the newest of all groups', async () => {
  const { admin, recorded } = adminOf((_, group) => ({
    messages: group === 'a' ? [wire('a1', 1), wire('a5', 5)] : [wire('b3', 3), wire('b4', 4)],
    nextPosition: 0,
    missingBytes: 0,
  }));
  expect(ids(await admin.list({ topic: 't', start: { kind: 'newest' }, count: 2 }))).toEqual([
    'b4',
    'a5',
  ]);
  const first = await admin.list({ topic: 't', start: { kind: 'offset', value: 9 }, count: 3 });
  expect(ids(first)).toEqual(['a1', 'b3', 'b4']);
  expect(first.more).toBe(true);
  expect(recorded[1]!.request).toMatchObject({ queueId: -1, start: 'OFFSET', startValue: 9 });
});

test('bodies are decompressed when they are whole', async () => {
  const zipped = gzipSync('long text');
  const { admin } = adminOf((_, group) => ({
    messages:
      group === 'a'
        ? [
            wire('whole', 1, { body: zipped, bodySize: zipped.length, gzip: true }),
            wire('cut', 2, { body: zipped.subarray(0, 5), bodySize: zipped.length, gzip: true }),
            wire('lie', 3, { body: Buffer.from('x'), gzip: true }),
          ]
        : [],
    missingBytes: 0,
  }));
  const { messages } = await admin.findById('x', { maxBodyBytes: 100 });
  expect(messages.map(({ body, bodyComplete }) => [body.length, bodyComplete])).toEqual([
    [9, true],
    [5, false],
    [1, true],
  ]);
});

test('a trace goes on until it is complete, and counts attempts by group', async () => {
  const event = (what: string, group: string, suspended = false): object => ({
    what,
    group,
    suspended,
  });
  const { admin } = adminOf(({ method, request }, group) => {
    if (method === 'GetMessage')
      return { messages: group === 'b' ? [wire('m', 1)] : [], missingBytes: 0 };
    return request['fromPosition'] === 0
      ? {
          events: [event('DELIVERED', 'g'), event('DELIVERED', 'h'), event('DELIVERED', 'g')],
          groups: [],
          nextPosition: 7,
          missingBytes: 0,
        }
      : {
          events: [
            event('INVISIBLE_CHANGED', 'g', true),
            event('DELIVERED', 'g'),
            event('DELIVERED', 'g'),
            event('ACKED', 'g'),
          ],
          groups: [{ group: 'g', status: 'CONSUMED' }],
          nextPosition: 0,
          missingBytes: 0,
        };
  });
  const [trace] = await admin.trace('m');
  expect(trace!.events.map(({ what, group, attempt }) => `${what} ${group} ${attempt}`)).toEqual([
    'DELIVERED g 1',
    'DELIVERED h 1',
    'DELIVERED g 2',
    'INVISIBLE_CHANGED g 2',
    'DELIVERED g 2',
    'DELIVERED g 3',
    'ACKED g 3',
  ]);
  expect(trace).toMatchObject({ complete: true, groups: [{ group: 'g', status: 'CONSUMED' }] });
});

test('the not-found error says whether the search was complete', async () => {
  const { admin } = adminOf(() => ({ messages: [], missingBytes: 5 }));
  await expect(admin.trace('m', { topic: 't' })).rejects.toThrow(
    '10 bytes of the log could not be searched',
  );
  expect(messageNotFound({ messageId: 'm', missingBytes: 0 }).message).toContain(
    'never stored, or retention',
  );
});

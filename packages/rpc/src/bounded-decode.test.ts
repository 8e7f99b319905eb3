import { expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { decodeInSteps } from './bounded-decode.js';
import { loadService } from './load.js';

const admin = loadService('raftmq.admin.v1.Admin');

test('every admin request type can be decoded', () => {
  for (const method of admin.values())
    expect(atOnce(decodeInSteps(method, Buffer.of(), 1))).toEqual(
      method.request.decode(Buffer.of()),
    );
});

test('lists are decoded in steps, with the result of the generic codec', () => {
  const method = admin.get('ChangeAcl')!;
  const grant = Array.from({ length: 300 }, (_, i) => ({ resource: `r${i}`, actions: ['a', 'b'] }));
  const messages = [
    { user: 'first', grant, replace: true },
    { user: 'last', revoke: grant, grant },
  ];
  const bytes = Buffer.concat(messages.map((one) => method.request.encode(one)));
  expect([...decodeInSteps(method, bytes, 4_000)].length).toBeGreaterThan(10);
  expect(atOnce(decodeInSteps(method, bytes, 4_000))).toEqual(method.request.decode(bytes));
});

test.each([
  ['ChangeAcl', { grant: [{ actions: Array(10).fill('') }] }, /more than 10 values in total/],
  ['ChangeAcl', { grant: [{ actions: Array(8_192).fill('') }] }, /8192 values in one field/],
  ['ResendDeadLetters', { offsets: Array(11).fill(1) }, /more than 10 values in total/],
  ['DeleteTopic', { name: 'x'.repeat(262_145) }, /has 262145 bytes/],
])('%s is refused at a limit', (name, request, error) => {
  const method = admin.get(name)!;
  expect(() => atOnce(decodeInSteps(method, method.request.encode(request), 10))).toThrow(error);
});

import { expect, test } from '@jest/globals';
import { decodeFrame } from './frame.js';

function decoded(header: object): unknown {
  const json = Buffer.from(JSON.stringify(header));
  const bytes = Buffer.concat([Buffer.alloc(8), json]);
  bytes.writeUInt32BE(4 + json.length);
  bytes.writeUInt32BE(json.length, 4);
  return decodeFrame(bytes);
}

test('the names of a JSON header match in any case, and those of its fields stay as they are', () => {
  expect(decoded({ Code: 11, OPAQUE: 5, Flag: 2, extfields: { Topic: 'a' } })).toMatchObject({
    code: 11,
    opaque: 5,
    flag: 2,
    fields: { Topic: 'a' },
  });
});

test('the standard name wins over one in another case', () => {
  const header = { Code: 10, code: 11, extFields: { topic: 'a' }, ExtFields: { topic: 'b' } };
  expect(decoded(header)).toMatchObject({ code: 11, fields: { topic: 'a' } });
});

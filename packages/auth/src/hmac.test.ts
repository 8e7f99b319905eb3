import { createHmac } from 'node:crypto';
import { expect, test } from '@jest/globals';
import fc from 'fast-check';
import { hmacSha1 } from './hmac.js';

test('equals the HMAC of node:crypto for keys and inputs of every size', () => {
  const text = (maxLength: number): fc.Arbitrary<string> =>
    fc.oneof(
      fc.string({ maxLength, size: 'max' }),
      fc.string({ unit: 'binary', maxLength, size: 'max' }),
    );
  const bodyBytes = fc.oneof(fc.nat(200), fc.integer({ min: 15_000, max: 17_000 }));
  fc.assert(
    fc.property(text(80), text(200), bodyBytes, (key, fields, sizeBytes) => {
      const body = Buffer.alloc(sizeBytes, `${sizeBytes} `);
      const expected = createHmac('sha1', key).update(fields).update(body).digest('base64');
      expect(hmacSha1(key, fields, body)).toBe(expected);
    }),
    { numRuns: 1_000, seed: 1 },
  );
});

import { expect, test } from '@jest/globals';
import { checked, shape } from './shape.js';

interface Listing {
  readonly files: readonly { readonly name: string; readonly sizeBytes: number }[];
  readonly flags?: Readonly<Record<string, boolean>>;
}

const LISTING = shape.object<Listing>({
  files: shape.list(
    shape.object({ name: shape.matching('a name', /^\w+$/), sizeBytes: shape.integer(0, 9) }),
  ),
  flags: shape.optional(shape.table(shape.flag)),
});
const check = (value: unknown): Listing => checked(value, LISTING, (problem) => new Error(problem));

test('a valid value is returned as it is, with the fields that its type lacks', () => {
  const value = { files: [{ name: 'a', sizeBytes: 9 }], flags: null, other: 1 };
  expect(check(value)).toBe(value);
});

test.each<[unknown, string]>([
  [null, 'the value is null, not an object'],
  [[], 'the value is [], not an object'],
  [{}, 'files is missing, not a list'],
  [{ files: [{ name: '../a', sizeBytes: 0 }] }, 'files.0.name is "../a", not a name'],
  [{ files: [{ name: ['a'], sizeBytes: 0 }] }, 'files.0.name is ["a"], not a name'],
  [{ files: [{ name: 'a', sizeBytes: 10 }] }, 'is 10, not a whole number from 0 to 9'],
  [{ files: [{ name: 'a', sizeBytes: 0.5 }] }, 'is 0.5, not a whole number'],
  [{ files: [{ name: 'a', sizeBytes: '1' }] }, 'is "1", not a whole number'],
  [{ files: [], flags: { a: 1 } }, 'flags.a is 1, not true or false'],
  [{ files: 'x'.repeat(999) }, `files is "${'x'.repeat(79)}, not a list`],
])('case %#: the error names the field, its value and the rule', (value, problem) => {
  expect(() => check(value)).toThrow(problem);
});

/* The remedy of each finding that can report an outage is followed by a test. */
import { expect, test } from '@jest/globals';
import { OUTAGE_CODES } from '@raftmq/protocol';
import { isForTests, sources } from './sources.js';

test('a test passes each outage code to followAdvice', () => {
  // `tiers.test.ts` checks that a tier runs each of these programs.
  const followed = sources
    .filter(({ path }) => !path.startsWith('test/manual/'))
    .flatMap(({ text }) => [
      ...text.matchAll(/^ *(?:const .* = )?await followAdvice\(\w+, '(.+?)'/gm),
    ])
    .map(([, code]) => code);
  expect(OUTAGE_CODES.filter((code) => !followed.includes(code))).toEqual([]);
});

test('only finding(), which checks the code, makes a finding failing', () => {
  const others = sources.filter(
    (source) => source.owner !== '' && !isForTests(source) && /\bfailing: true/.test(source.text),
  );
  expect(others.map(({ path }) => path)).toEqual([]);
});

/* The short version of test/jobs/migration-seeds.test.ts. */
import { expect, test } from '@jest/globals';
import { mutatedSource, MUTATIONS, runSeeds } from './migration/seeds.js';

test('a simulated migration keeps its invariant, and "safe" is true', async () => {
  const { code, stdout, stderr } = await runSeeds(1, 20);
  expect(code === 0 ? '' : stdout + stderr).toBe('');
});

test.each(Object.entries(MUTATIONS))('the injected bug still applies: %s', (_, mutation) => {
  expect(mutatedSource(mutation)).toContain(mutation.replacement);
});

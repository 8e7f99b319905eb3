import { expect, it } from '@jest/globals';
import { expectClean } from './runs.js';

it('a seed is deterministic', async () => {
  expect(await expectClean('replicas', 1)).toEqual(await expectClean('replicas', 1));
});

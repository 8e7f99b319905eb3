import { expect, test } from '@jest/globals';
import { obstacleOf } from './examples.js';
import { firstExamples, WHAT_A_PAGE_NEEDS } from './first-examples.js';
import { programsRun, readRepository } from './tiers.js';

/* Static checks only. `test/compat/first-examples.test.ts` runs the examples. */

const run = programsRun(readRepository());

test.each(firstExamples())('the first example of $page can be run', (example) => {
  if (example.testedBy !== undefined) {
    expect(run).toContain(example.testedBy);
    return;
  }
  const obstacle = obstacleOf(example);
  if (obstacle !== null) throw new Error(`${obstacle}:\n${example.code}\n${WHAT_A_PAGE_NEEDS}`);
});

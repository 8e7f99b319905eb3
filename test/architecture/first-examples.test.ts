import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { firstExamples, obstacleOf, WHAT_A_PAGE_NEEDS } from './first-examples.js';

/* What reading tells. `test/integration/packages.slow.test.ts` runs them. */

test.each(firstExamples())('the first example of $page can be run', (example) => {
  if (example.triedBy !== undefined) {
    expect(existsSync(join(__dirname, '..', '..', example.triedBy))).toBe(true);
    return;
  }
  const obstacle = obstacleOf(example);
  if (obstacle !== null) throw new Error(`${obstacle}:\n${example.code}\n${WHAT_A_PAGE_NEEDS}`);
});

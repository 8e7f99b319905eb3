/* Runs the first example of each guide with the installed packages. */
import { test } from '@jest/globals';
import { firstExamples, WHAT_A_PAGE_NEEDS } from '../architecture/first-examples.js';
import { runExample } from '../examples/installed-packages.js';

test.each(firstExamples().filter(({ testedBy }) => testedBy === undefined))(
  'the first example of $page works',
  async (example) => {
    try {
      await runExample(example);
    } catch (error) {
      const { message, stdout = '' } = error as Error & { stdout?: string };
      throw new Error(`${example.code}\n${message}\n${stdout}\n${WHAT_A_PAGE_NEEDS}`);
    }
  },
);

/* Declares Jest tests that need external tools; see `hasTools` for a missing tool. */
import { describe, test } from '@jest/globals';
import { hasTools, type Tool } from './tools.js';

/** In CI, a missing tool becomes a failing test, so that the other tests of the file still run. */
function canRun(tools: readonly Tool[]): boolean {
  try {
    return hasTools(tools);
  } catch (error) {
    test(`the required tools are installed: ${tools.join(', ')}`, () => {
      throw error;
    });
    return false;
  }
}

/** `describe` for a suite that needs these tools. */
export function describeWith(...tools: Tool[]): typeof describe.skip {
  return canRun(tools) ? describe : describe.skip;
}

/** `test` for a test that needs these tools. */
export function testWith(...tools: Tool[]): typeof test.skip {
  return canRun(tools) ? test : test.skip;
}

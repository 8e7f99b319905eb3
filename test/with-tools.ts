/* Declares Jest tests that need external tools; see `hasTools` for a missing tool. */
import { describe, test } from '@jest/globals';
import { hasTools, type Tool } from './tools.js';

/** `describe` for a suite that needs these tools. */
export function describeWith(...tools: Tool[]): typeof describe.skip {
  return hasTools(tools) ? describe : describe.skip;
}

/** `test` for a test that needs these tools. */
export function testWith(...tools: Tool[]): typeof test.skip {
  return hasTools(tools) ? test : test.skip;
}

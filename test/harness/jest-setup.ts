/* Gives each test and each `describe` block a cleanup scope, which ends after its own hooks. */
import { addEventHandler } from 'jest-circus';
import { beginScope, endScope } from './cleanup.js';

// The scope of what a test file creates while it loads.
beginScope();

addEventHandler(async (event, state) => {
  // Concurrent tests overlap, so their resources belong to the enclosing block.
  if ('test' in event && event.test?.concurrent === true) return;
  if (event.name === 'run_describe_start' || event.name === 'test_started') beginScope();
  if (['test_done', 'run_describe_finish', 'run_finish'].includes(event.name))
    await endScope().catch((error: unknown) => state.unhandledErrors.push(error));
});

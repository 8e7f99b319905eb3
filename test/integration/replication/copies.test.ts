import { expect, test } from '@jest/globals';
import { COMMANDS } from '../../../packages/cli/src/commands/catalog.js';
import { CHANGES } from './copies.js';

// prettier-ignore
const OTHERS = [
  // They only read.
  /^(completion|doctor|debug|audit|export|backup)\b/,
  / (list|describe|get|search|query|tail|trace|lite|progress|in-flight|stack|counts|nodes|status|elections|may-stop|whoami|keys|check)$/,
  // They start a server, or write local files.
  /^(dev|broker|namesrv|witness|console|context|init|detach)\b/, /^(restore|config (convert|keepalived))$/,
  // They repeat calls of the listed commands until they are stopped, or for a whole workload.
  /^(demo|bench|kubernetes)\b/, /^quickstart( consumer)?$/,
  // The operator names a second cluster, or a backup.
  /^(mirror|migrate|restore topic)\b/,
];

test('the tests of copies run every command that changes a cluster', () => {
  const missing = COMMANDS.map(({ name }) => name)
    .filter((name) => !CHANGES.some((line) => line.startsWith(`${name} `)))
    .filter((name) => !OTHERS.some((pattern) => pattern.test(name)));
  expect(missing).toEqual([]);
});

/* The migrations that live-migration.test.ts leaves out. */
import { expect, test } from '@jest/globals';
import { checkShortcuts, expectMigration } from '../conformance/live-migration/run.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { describeWith } from '../with-tools.js';

describeWith(
  'jdk',
  'maven',
  'go',
  'namespaces',
)('raftmq migrate', () => {
  test.each(['4.9', '4.9-acl'] as const)(
    'clients with default settings run through the whole guide: %s',
    (name) => expectMigration(name),
    SUITE_TIMEOUT_MS,
  );

  test(
    'the whole guide passes against a DLedger group that loses its leader',
    () => expectMigration('dledger'),
    SUITE_TIMEOUT_MS,
  );

  test.each(['4.9', '5.5'] as const)(
    'no shortcut is possible with release %s',
    async (release) => expect(await checkShortcuts(release)).not.toEqual([]),
    SUITE_TIMEOUT_MS,
  );
});

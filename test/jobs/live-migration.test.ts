/* The migration without downtime of docs/operate/migration.md, from real Apache RocketMQ clusters. */
import { test } from '@jest/globals';
import { expectMigration } from '../conformance/live-migration/run.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { describeWith } from '../with-tools.js';

describeWith(
  'jdk',
  'maven',
  'go',
  'namespaces',
)('raftmq migrate', () => {
  test(
    'clients with default settings run through the whole guide: 5.5',
    () => expectMigration('5.5'),
    SUITE_TIMEOUT_MS,
  );

  test(
    'every step continues after a kill, and a killed leader loses no acknowledged message',
    () => expectMigration('faults'),
    SUITE_TIMEOUT_MS,
  );
});

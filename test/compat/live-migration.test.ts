/* The short version of test/jobs/live-migration.test.ts. */
import { expectMigration } from '../conformance/live-migration/run.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { testWith } from '../with-tools.js';

testWith('jdk', 'maven', 'namespaces')(
  'Java clients run through a migration from Apache RocketMQ 5.5, a rollback and a second switch',
  () => expectMigration('short'),
  SUITE_TIMEOUT_MS,
);

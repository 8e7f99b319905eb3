import { expect, test } from '@jest/globals';
import { topicMigrationKey } from '../../leader/metadata/migration-records.js';
import { MetadataTable } from '../../state/tables/metadata-table.js';
import { migrationFindings } from './migration-findings.js';

const MINUTE_MS = 60_000;

test.each([
  ['switching', 4, []],
  ['switching', 5, [false]],
  ['rollback-paused', 5, [true]],
  ['switched', 60, []],
])('a topic that has been %s for %d minutes', (phase, minutes, failing) => {
  const table = new MetadataTable({ changed: () => undefined, dropped: () => undefined });
  table.open('broker-a');
  const record = { name: 'orders', phase, changedAtMs: 0 };
  table.put(topicMigrationKey('orders'), Buffer.from(JSON.stringify(record)), 1);
  expect(migrationFindings(table, minutes * MINUTE_MS).map((one) => one.failing)).toEqual(failing);
});

import { expect, test } from '@jest/globals';
import { METADATA } from '@raftmq/broker-store/schema';
import { MetadataTable } from '../../state/tables/metadata-table.js';
import { migrationFindings } from './migration-findings.js';

const MINUTE_MS = 60_000;

test.each([
  ['switching', 'keep', 4, 'a command', []],
  ['switching', 'keep', 5, 'a command', [false]],
  ['switching', 'none', 1, '', [false]],
  ['preparing', 'keep', 1, '', [false]],
  ['rolling-back', 'keep', 1, '', [true]],
  ['rollback-paused', 'strict', 1, '', [true]],
  ['rollback-paused', 'strict', 5, '', []],
  ['switched', 'keep', 60, '', []],
])(
  '%s with the order %s for %d minutes, leased by "%s"',
  (phase, order, minutes, holder, failing) => {
    const table = new MetadataTable({ changed: () => undefined, dropped: () => undefined });
    table.open('broker-a');
    const put = (key: string, record: object): void =>
      table.put(key, Buffer.from(JSON.stringify(record)), 1);
    const nowMs = minutes * MINUTE_MS;
    put(METADATA.key('migration/topic', 'orders'), {
      phase,
      order,
      pauseMs: 2 * MINUTE_MS,
      changedAtMs: 0,
    });
    put(METADATA.key('migration/lease'), { holder, changedAtMs: nowMs });
    expect(migrationFindings(table, nowMs).map((one) => one.failing)).toEqual(failing);
  },
);

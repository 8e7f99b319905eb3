import { readUInt32, type Steps } from '@raftmq/base';
import { type ArchiveCatalog } from '@raftmq/broker-store';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { markObjectKind, replaceFilesKind, trackObjectsKind } from '../state/commands/archive.js';
import { decodeCommand, isCommandOfKind } from '../state/commands/index.js';
import { ArchiveTable } from '../state/tables/archive-table.js';
import { type SyncContext } from './fetch/options.js';

const READ_BYTES = 256 * 1024;

/**
 * The catalog that this replica will have when it has applied its log up to the next damaged entry.
 * Only the only voter may rely on it, because no other leader can replace those entries.
 * @throws if an entry cannot be read
 */
export function* laterCatalog({ state, log }: SyncContext): Steps<ArchiveCatalog> {
  const { tablesIndex, tables } = state;
  const table = new ArchiveTable({ changed: () => undefined, dropped: () => undefined });
  for (const row of [...tables.archive.rows()]) {
    table.load(row.key, row.encode());
    yield;
  }
  const damage = log.damage.find(({ throughIndex }) => throughIndex > tablesIndex);
  const throughIndex = damage === undefined ? log.lastIndex : damage.fromIndex - 1;
  for (let index = tablesIndex + 1; index <= throughIndex;) {
    const entries = log.read(index, throughIndex, READ_BYTES);
    for (const entry of entries) apply(table, entry);
    index += entries.length;
    yield;
  }
  return table.catalog;
}

function apply(archive: ArchiveTable, entry: Entry): void {
  const { type, frame, term, storeTimestampMs: nowMs } = entry;
  if (type !== entryType.records) return archive.apply(entry);
  const context = { tables: { archive }, term, nowMs };
  for (let at = ENTRY_HEADER_SIZE_BYTES; at < frame.length; at += readUInt32(frame, at)) {
    if (!isCommandOfKind(frame, at, 'replace-files', 'track-objects', 'mark-object')) continue;
    const command = decodeCommand(frame, at, readUInt32(frame, at));
    if (command.kind === 'replace-files') replaceFilesKind.apply(context, command);
    else if (command.kind === 'track-objects') trackObjectsKind.apply(context, command);
    else if (command.kind === 'mark-object') markObjectKind.apply(context, command);
  }
}

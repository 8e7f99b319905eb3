import { ENTRY_HEADER_SIZE_BYTES, readEntryHeader, type EntryId } from '../core/entry.js';
import { type AppendPart, type AppendRequest } from '../core/types.js';
import { type LogStorage } from '../ports.js';

/** The first index at which the request shows that the leader has another entry; Infinity if none. */
export function firstConflictIndex(
  log: Pick<LogStorage, 'firstIndex' | 'lastIndex' | 'termAt'>,
  request: AppendRequest | AppendPart,
): number {
  const previous = { index: request.prevIndex, term: request.prevTerm };
  const entries = request.kind === 'append-request' ? request.entries : beginningOf(request);
  const baseIndex = log.firstIndex - 1;
  // A deleted entry had at most the term of the last one that was deleted.
  const conflict = [previous, ...entries].find(({ index, term }) =>
    index < baseIndex
      ? term > log.termAt(baseIndex)
      : index <= log.lastIndex && log.termAt(index) !== term,
  );
  return conflict?.index ?? Infinity;
}

/** The entry that a part begins, if it has the header. */
function beginningOf({ entries: [{ offset, frame }] }: AppendPart): readonly EntryId[] {
  const hasHeader = offset === 0 && frame.length >= ENTRY_HEADER_SIZE_BYTES;
  const header = hasHeader ? readEntryHeader(frame) : null;
  return header === null ? [] : [header];
}

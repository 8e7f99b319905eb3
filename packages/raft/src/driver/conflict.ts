import { type AppendPart, type AppendRequest } from '../core/types.js';
import { type LogStorage } from '../ports.js';

/** The first index at which the request shows that the leader has another entry; Infinity if none. */
export function firstConflictIndex(
  log: Pick<LogStorage, 'firstIndex' | 'lastIndex' | 'termAt'>,
  request: AppendRequest | AppendPart,
): number {
  const previous = { index: request.prevIndex, term: request.prevTerm };
  const entries = request.kind === 'append-request' ? request.entries : [];
  const baseIndex = log.firstIndex - 1;
  // A deleted entry had at most the term of the last one that was deleted.
  const conflict = [previous, ...entries].find(({ index, term }) =>
    index < baseIndex
      ? term > log.termAt(baseIndex)
      : index <= log.lastIndex && log.termAt(index) !== term,
  );
  return conflict?.index ?? Infinity;
}

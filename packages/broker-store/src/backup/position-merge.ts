import { MqError } from '@raftmq/base';
import { storedPhysicalOffset } from '@raftmq/protocol';

/** Stored messages in log order, a few MiB at a time. */
export type Records = AsyncGenerator<readonly Buffer[], void>;

/** Messages that are read only when the merge has reached them. */
export interface RecordSource {
  /** No message has a lower position. */
  readonly fromPosition: number;
  open(): Records;
}

interface Reader {
  readonly batches: Records;
  head: readonly Buffer[];
}

/**
 * Merges sources into log order. A message that several sources have appears once.
 * @throws MqError BAD_REQUEST if two sources have different messages at one position
 */
export async function* inLogOrder(sources: readonly RecordSource[]): Records {
  const waiting = sources.toSorted((a, b) => b.fromPosition - a.fromPosition);
  const readers = new Set<Reader>();
  try {
    while (readers.size > 0 || waiting.length > 0) {
      let throughPosition = Infinity;
      for (const reader of readers) {
        while (reader.head.length === 0 && readers.has(reader)) {
          const next = await reader.batches.next();
          if (next.done === true) readers.delete(reader);
          else reader.head = next.value;
        }
        const last = reader.head.at(-1);
        if (last) throughPosition = Math.min(throughPosition, storedPhysicalOffset(last));
      }
      if (waiting.length > 0 && waiting.at(-1)!.fromPosition <= throughPosition)
        readers.add({ batches: waiting.pop()!.open(), head: [] });
      else yield takeThrough(readers, throughPosition);
    }
  } finally {
    for (const { batches } of readers) await batches.return();
  }
}

function takeThrough(readers: Iterable<Reader>, throughPosition: number): Buffer[] {
  const due = [...readers].flatMap((reader) => {
    const { head } = reader;
    const count = head.findIndex((record) => storedPhysicalOffset(record) > throughPosition);
    if (count !== 0) reader.head = count < 0 ? [] : head.slice(count);
    return count < 0 ? head : head.slice(0, count);
  });
  due.sort((a, b) => storedPhysicalOffset(a) - storedPhysicalOffset(b));
  return due.filter((record, i) => {
    const position = storedPhysicalOffset(record);
    if (i === 0 || position !== storedPhysicalOffset(due[i - 1]!)) return true;
    if (record.equals(due[i - 1]!)) return false;
    throw mixedLogs(position);
  });
}

export function mixedLogs(position: number): MqError {
  return new MqError(
    'BAD_REQUEST',
    `the files contradict each other at log position ${position}: name only the locations of one broker group`,
  );
}

import { type SourceQueue, type TopicCopy } from '../copy/topic-copy.js';

/** What the mirror keeps with the progress of a source queue, at the standby. */
export interface ProgressNote {
  /** The log position of the last message read. It differs if the source was rolled back. */
  readonly position?: number;
  /** Its store time and body checksum, because another history can use the same position. */
  readonly fingerprint?: string;
  /** Messages that the source deleted before they were copied, until an operator accepts that. */
  readonly lost?: number;
  /**
   * Why the source may disappear without an error.
   * - `drained`: its broker group was being decommissioned, and everything was copied.
   * - `abandoned`: likewise, but the broker group left with unconsumed messages.
   * - `accepted`: an operator accepted its loss.
   */
  readonly end?: 'drained' | 'abandoned' | 'accepted' | undefined;
}

export function noteOf(copy: TopicCopy, source: SourceQueue): ProgressNote {
  return JSON.parse(copy.progress(source)?.note || '{}') as ProgressNote;
}

/** Changes fields of the note without copying anything. */
export async function changeNote(
  copy: TopicCopy,
  source: SourceQueue,
  changes: ProgressNote,
): Promise<void> {
  await copy.append(source, [], { note: JSON.stringify({ ...noteOf(copy, source), ...changes }) });
}

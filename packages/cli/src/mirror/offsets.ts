import { type Origin } from './origin.js';

/** A message in a queue of the standby. */
export interface Copy {
  readonly queueOffset: number;
  /** null = it was sent there by somebody else. */
  readonly origin: Origin | null;
}

/** One queue of the standby. */
export interface QueueWalk {
  /** Where consumer groups stand in it. */
  readonly offsets: ReadonlyMap<string, number>;
  readonly endOffset: number;
  /** Some messages from an offset on. */
  readonly read: (offset: number) => Promise<readonly Copy[]>;
  readonly isConsumed: (group: string, origin: Origin) => boolean;
  readonly pagesMax: number;
}

/**
 * Moves each consumer group over the copies whose originals it has consumed, and never over anything else. Groups that are at
 * the same place share what is read.
 * @returns the new offsets of those that moved, and whether all are as far as they can be
 */
export async function translateOffsets(
  walk: QueueWalk,
): Promise<{ readonly moved: ReadonlyMap<string, number>; readonly isDone: boolean }> {
  const { endOffset, isConsumed } = walk;
  const walking = new Map([...walk.offsets].filter(([, offset]) => offset < endOffset));
  const moved = new Map<string, number>();
  // Each group may take a page to find that it stays.
  for (let left = walk.pagesMax + walking.size; left > 0 && walking.size > 0; left--) {
    const page = await walk.read(Math.min(...walking.values()));
    if (page.length === 0) break;
    for (const { queueOffset, origin } of page) {
      for (const [group, offset] of walking) {
        if (offset !== queueOffset) continue;
        const passes = origin !== null && isConsumed(group, origin);
        if (passes) moved.set(group, offset + 1);
        if (passes && offset + 1 < endOffset) walking.set(group, offset + 1);
        else walking.delete(group);
      }
    }
  }
  return { moved, isDone: walking.size === 0 };
}

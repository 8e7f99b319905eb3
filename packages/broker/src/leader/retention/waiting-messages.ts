import { type Steps, type GroupMs } from '@raftmq/base';
import { type Tables } from '../../state/tables/tables.js';

/** See {@link findWaiting}. */
export type Waiting = ReadonlyMap<string, readonly (number | undefined)[]>;

/**
 * By topic and queue id, the first message that is in flight, or whose redelivery was due at `sinceMs`
 * or later. Timers and half messages keep their own copies and do not count.
 */
export function* findWaiting(
  tables: Pick<Tables, 'deliveries' | 'lite'>,
  sinceMs: GroupMs,
): Steps<Waiting> {
  const found = new Map<string, (number | undefined)[]>();
  for (const { topic, queueId, isLite, state } of tables.deliveries()) {
    yield;
    const offset = state.quiet ? null : state.firstWaiting(sinceMs);
    const id = isLite ? tables.lite.byId(topic, queueId)?.queueId : queueId;
    if (offset === null || id === undefined) continue;
    const offsets = found.get(topic) ?? [];
    offsets[id] = Math.min(offsets[id] ?? Infinity, offset);
    found.set(topic, offsets);
  }
  return found;
}

/* The additional rule of a run with `--minio`. */
import { only, type Event } from '../history/events.js';
import { type Evidence } from './evidence.js';

export interface ArchiveFigures {
  /** The deliveries of messages that no broker had in its log any longer. */
  readonly deliveries: number;
  /** The objects with data parts in the bucket at the end. */
  readonly objects: number;
}

/**
 * The faults of the archive depend on timing. Checks that each selected fault had an effect, that
 * consumers read from the archive meanwhile, and that files moved to S3.
 * @returns null for a run without MinIO
 */
export function checkArchive(evidence: Evidence, events: readonly Event[]): ArchiveFigures | null {
  const [run] = only(events, 'minio');
  if (run === undefined) return null;
  const faults = only(events, 'fault');
  for (const kind of run.faults) {
    const tries = faults.filter((fault) => fault.kind === kind);
    if (!tries.some(({ struck }) => struck))
      evidence.find('untested', null, `${kind} had no effect in ${tries.length} tries`);
  }
  const samples = only(events, 'archived');
  const faultsEndMs = faults.at(-1)?.wholeMs ?? 0;
  let next = 0;
  let throughMs = -Infinity;
  let deliveries = 0;
  for (const { id, toMs } of evidence.deliveries) {
    for (; next < samples.length && samples[next]!.atMs < toMs; next++)
      throughMs = samples[next]!.throughMs;
    const { send } = evidence.messageHistories.get(id)!;
    // A delayed or transactional message enters its queue long after its send.
    const isPlain = send?.outcome === 'ok' && send.dueMs === undefined;
    if (isPlain && send.toMs < throughMs && toMs < faultsEndMs) deliveries++;
  }
  if (deliveries === 0) evidence.find('untested', null, 'no consumer read from the archive');
  if (run.objects === 0) evidence.find('untested', null, 'no archive file moved to S3');
  return { deliveries, objects: run.objects };
}

import { type CommitLogReader } from '@raftmq/broker-store';
import {
  isGroupTopic,
  passesFilter,
  storedExpiryMs,
  storedLiteTopic,
  type MessageFilter,
} from '@raftmq/protocol';
import { type MessagingProbe } from '../common/probe.js';
import { type Candidate, type RecordAtHand, type Selection } from './selection.js';

export type RecordLog = Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;

/** The records of a selection. */
export interface LoadedRecords {
  /** By offset. */
  readonly records: ReadonlyMap<number, Buffer>;
  /** Offsets that were handed out before and must not be: gone, over their time, or refused by the exact filter. */
  readonly dropped: readonly number[];
}

/** Which of the selected messages may leave. */
export interface WantedRecords {
  readonly topic: string;
  /** Lite topics with equal hashes are told apart by their names. undefined = it is gone, null = of another type. */
  readonly lite: string | null | undefined;
  readonly filter: MessageFilter;
  readonly nowMs: number;
}

/** The records that one call looks at, from memory or disk. */
export class SelectedRecords {
  readonly #log: RecordLog;
  readonly #probe: MessagingProbe;
  /** What was read from disk last, by position; null = the log no longer holds it. */
  readonly #read = new Map<number, Buffer | null>();

  constructor(log: RecordLog, probe: MessagingProbe) {
    this.#log = log;
    this.#probe = probe;
  }

  readonly atHand: RecordAtHand = (position, sizeBytes) => {
    const read = this.#read.get(position);
    return read === undefined ? (this.#log.cachedRecord(position, sizeBytes) ?? undefined) : read;
  };

  /** Has these at hand from now on, and forgets those read before. */
  async read(candidates: readonly Candidate[]): Promise<void> {
    const read = await readRecords(this.#log, candidates);
    this.#read.clear();
    for (let i = 0; i < candidates.length; i++) this.#read.set(candidates[i]!.position, read[i]!);
  }

  /** Reads the records of a selection, those not at hand all at once. */
  async load(selection: Selection, wanted: WantedRecords): Promise<LoadedRecords> {
    const { retries, fresh } = selection;
    const { filter } = wanted;
    const dropped = [...selection.dropped];
    const records = new Map<number, Buffer>();
    const missing: Candidate[] = [];
    const keep = ({ offset }: Candidate, record: Buffer | null, passes: boolean): void => {
      if (
        record !== null &&
        this.#mayLeave(record, wanted) &&
        (passes || passesFilter(filter, record))
      )
        records.set(offset, record);
      else dropped.push(offset);
    };
    for (const candidates of [retries, fresh]) {
      // The scan for new messages has asked this filter already.
      const passes = filter.sql !== null && candidates === fresh;
      for (const candidate of candidates) {
        const record = this.atHand(candidate.position, candidate.sizeBytes);
        if (record === undefined) missing.push(candidate);
        else keep(candidate, record, passes);
      }
    }
    if (missing.length > 0) {
      await this.read(missing);
      for (const candidate of missing)
        keep(candidate, this.#read.get(candidate.position) ?? null, false);
    }
    return { records, dropped };
  }

  #mayLeave(record: Buffer, { topic, lite, nowMs }: WantedRecords): boolean {
    if (lite !== null && storedLiteTopic(record) !== lite) return false;
    return !isExpired(record, topic, nowMs, this.#probe);
  }
}

/**
 * The records of these candidates, in their order; null = the log no longer holds it. Those that lie back to back are of one
 * entry, and are read as one.
 * @returns a promise only when the disk is needed
 */
export function readRecords(
  log: RecordLog,
  candidates: readonly Candidate[],
): (Buffer | null)[] | Promise<(Buffer | null)[]> {
  const records = new Array<Buffer | null>(candidates.length).fill(null);
  const reads: Promise<void>[] = [];
  for (let end = 0; end < candidates.length;) {
    const from = end;
    const { position } = candidates[from]!;
    let sizeBytes = 0;
    while (candidates[end]?.position === position + sizeBytes)
      sizeBytes += candidates[end++]!.sizeBytes;
    const through = end - 1;
    const cut = (run: Buffer | null): void => {
      for (let i = from, at = 0; run !== null && i <= through; i++)
        records[i] = from === through ? run : run.subarray(at, (at += candidates[i]!.sizeBytes));
    };
    const cached = log.cachedRecord(position, sizeBytes);
    if (cached === null) reads.push(log.readRecord(position, sizeBytes).then(cut));
    else cut(cached);
  }
  return reads.length === 0 ? records : Promise.all(reads).then(() => records);
}

/**
 * Whether a stored message has outlived the time to live that its sender gave it; such are counted. In dead-letter and
 * retry topics nothing expires: what failed is kept for whoever has to look at it.
 */
export function isExpired(
  record: Buffer,
  topic: string,
  nowMs: number,
  probe: MessagingProbe,
): boolean {
  if (nowMs < storedExpiryMs(record) || isGroupTopic(topic)) return false;
  probe.messagesExpired++;
  return true;
}

import { type GroupMs } from '@raftmq/base';
import { JsonFile, type JsonFileOptions } from './json-file.js';

/** One pass of the scrub over all targets. Times are Unix milliseconds. */
export interface ScrubPass {
  readonly startedAtMs: GroupMs;
  /** The rate that an operator requested; 0 for a background pass. */
  requestedBytesPerSecond: number;
  /** An estimate, made at the start. */
  readonly totalBytes: number;
  verifiedBytes: number;
  /** The name of the target in progress, and the place in it; see `Verifiable.verify`. */
  target: string;
  cursor: string;
  /** By target, the number of damaged places that the pass has found. */
  readonly damage: Record<string, number>;
  /** Whether the pass has left out a part that it could not read. */
  isIncomplete: boolean;
}

/** What the scrub remembers across restarts. */
export interface ScrubProgress {
  /** When the last complete pass ended; before the first one, when the scrub first started. */
  verifiedAtMs: GroupMs;
  current: ScrubPass | null;
  last: ScrubPass | null;
  /** Where the next background pass continues in the bucket, and what the current one may still read there. */
  remote?: { cursor: string; leftBytes: number };
}

/** The progress of the scrub (docs/internals/formats/scrub.md). Without it, the scrub starts again. */
export class ScrubFile extends JsonFile<ScrubProgress> {
  constructor(options: JsonFileOptions) {
    super(options, { name: 'scrub.json', valueField: 'progress', checksumField: 'checksum' });
  }
}

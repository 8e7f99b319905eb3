import { replaceFileSync } from '@raftmq/base';
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AuditEvent } from './audit-event.js';

const FORMAT_VERSION = 1;

/**
 * Keeps recent changes across restarts, in two files of JSON lines. When the current file has
 * `eventsMax` lines, it replaces the previous one, and takes over the older events that must stay.
 * See docs/internals/formats/audit-journal.md.
 */
export class ChangeJournal {
  readonly #directory: string;
  readonly #current: string;
  readonly #previous: string;
  readonly #eventsMax: number;
  readonly #kept: () => Iterable<AuditEvent>;
  #lines = 0;
  /** The current file has every kept event from this sequence number on. */
  #fromSequence = Infinity;
  /** False if a crash or a full disk may have cut off the last line. */
  #isComplete = true;

  /** @param kept the events that a rotation must not remove */
  constructor(directory: string, eventsMax: number, kept: () => Iterable<AuditEvent> = () => []) {
    this.#kept = kept;
    this.#directory = directory;
    this.#current = join(directory, 'changes.jsonl');
    this.#previous = join(directory, 'changes.previous.jsonl');
    this.#eventsMax = eventsMax;
  }

  /** The stored events, oldest first. One may appear twice. Skips damaged lines and files. */
  load(): AuditEvent[] {
    const current = linesOf(this.#current);
    this.#lines = current.length - 1;
    this.#isComplete = current.at(-1) === '';
    const events = eventsOf(current);
    this.#fromSequence = events[0]?.sequence ?? Infinity;
    return [...eventsOf(linesOf(this.#previous)), ...events].sort(
      (a, b) => a.sequence - b.sequence,
    );
  }

  /** @throws Error if the file cannot be written, or cannot be rotated; the latter keeps the event */
  append(event: AuditEvent): void {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    try {
      if (this.#lines >= this.#eventsMax) this.#rotate();
    } finally {
      this.#write([event]);
      this.#fromSequence = Math.min(this.#fromSequence, event.sequence);
    }
  }

  /** Windows refuses while another program has a file open. The next event then tries again. */
  #rotate(): void {
    const older = [...this.#kept()].filter(({ sequence }) => sequence < this.#fromSequence);
    if (older.length > 0) this.#write(older);
    this.#fromSequence = 0;
    if (existsSync(this.#current)) replaceFileSync(this.#current, this.#previous);
    this.#lines = 0;
    this.#fromSequence = Infinity;
  }

  #write(events: readonly AuditEvent[]): void {
    const lines = events.map((event) => JSON.stringify({ format: FORMAT_VERSION, ...event }));
    const start = this.#isComplete ? '' : '\n';
    this.#isComplete = false;
    appendFileSync(this.#current, `${start}${lines.join('\n')}\n`, { mode: 0o600 });
    this.#isComplete = true;
    this.#lines += lines.length;
  }
}

function eventsOf(lines: readonly string[]): AuditEvent[] {
  return lines.flatMap((line) => {
    try {
      const { format, ...event } = JSON.parse(line) as AuditEvent & { format: unknown };
      return format === FORMAT_VERSION ? [event] : [];
    } catch {
      return [];
    }
  });
}

function linesOf(path: string): readonly string[] {
  try {
    return readFileSync(path, 'utf8').split('\n');
  } catch {
    return [''];
  }
}

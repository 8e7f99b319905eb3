import { replaceFileSync } from '@raftmq/base';
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AuditEvent } from './audit-event.js';

const FORMAT_VERSION = 1;

/**
 * Keeps recent changes across restarts, in two files of JSON lines. When the current file has
 * `eventsMax` lines, it replaces the previous one. See docs/internals/formats/audit-journal.md.
 */
export class ChangeJournal {
  readonly #directory: string;
  readonly #current: string;
  readonly #previous: string;
  readonly #eventsMax: number;
  #lines = 0;
  /** False if a crash or a full disk may have cut off the last line. */
  #isComplete = true;

  constructor(directory: string, eventsMax: number) {
    this.#directory = directory;
    this.#current = join(directory, 'changes.jsonl');
    this.#previous = join(directory, 'changes.previous.jsonl');
    this.#eventsMax = eventsMax;
  }

  /** The stored events, oldest first. Skips damaged lines and files. */
  load(): AuditEvent[] {
    const current = linesOf(this.#current);
    this.#lines = current.length - 1;
    this.#isComplete = current.at(-1) === '';
    return [...linesOf(this.#previous), ...current].flatMap((line) => {
      try {
        const { format, ...event } = JSON.parse(line) as AuditEvent & { format: unknown };
        return format === FORMAT_VERSION ? [event] : [];
      } catch {
        return [];
      }
    });
  }

  /** @throws Error if the file cannot be written, or cannot be rotated; the latter keeps the event */
  append(event: AuditEvent): void {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    try {
      if (this.#lines >= this.#eventsMax) this.#rotate();
    } finally {
      this.#write(event);
    }
  }

  /** Windows refuses while another program has a file open. The next event then tries again. */
  #rotate(): void {
    if (existsSync(this.#current)) replaceFileSync(this.#current, this.#previous);
    this.#lines = 0;
  }

  #write(event: AuditEvent): void {
    const line = JSON.stringify({ format: FORMAT_VERSION, ...event });
    const start = this.#isComplete ? '' : '\n';
    this.#isComplete = false;
    appendFileSync(this.#current, `${start}${line}\n`, { mode: 0o600 });
    this.#isComplete = true;
    this.#lines++;
  }
}

function linesOf(path: string): readonly string[] {
  try {
    return readFileSync(path, 'utf8').split('\n');
  } catch {
    return [''];
  }
}

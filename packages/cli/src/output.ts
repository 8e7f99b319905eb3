import { createInterface } from 'node:readline/promises';
import { isatty } from 'node:tty';
import { createLogger, standardOutput } from '@raftmq/base';
import { type MissingBrokerGroup } from '@raftmq/client';
import stringWidth from 'string-width';

/** The output of a command: data goes to stdout, progress and errors to stderr. */
export interface Output {
  /** A line of data. */
  data(line: string): void;
  /** A line of progress, a warning or an error. */
  note(line: string): void;
  /** Reads a reply at the terminal; '' if the input ends. Absent without a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined;
  /** Resolves when all lines have been written. An exit would discard what a pipe has not taken. */
  readonly flush?: () => Promise<unknown>;
  /** From now on, lines that the reader does not take are dropped and counted. */
  readonly neverBlock?: () => void;
  /** The reader of stdout has closed it. */
  readonly isUnread?: boolean;
  /** The result is incomplete, so the command cannot exit with code 0. */
  isIncomplete?: boolean;
}

/** Write errors from a closed pipe (`| head`) or a closed terminal. */
const CLOSED_STREAM_CODES = ['EPIPE', 'EIO'];

/** Writes to the streams of this process. A closed stream ends the output, not the program. */
export function processOutput(): Output {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (!CLOSED_STREAM_CODES.includes(error.code ?? '')) throw error;
    });
  }
  let isUnread = false;
  process.stdout.once('error', () => (isUnread = true));
  let mayBlock = true;
  const print = (name: 'stdout' | 'stderr', line: string): void => {
    const text = harmless(line) + '\n';
    if (mayBlock) process[name].write(text);
    else standardOutput(name).write(text, name === 'stderr' ? 'essential' : 'log');
  };
  return {
    get isUnread() {
      return isUnread;
    },
    data: (line) => print('stdout', line),
    note: (line) => print('stderr', line),
    neverBlock: () => {
      mayBlock = false;
      // The latest logger reports dropped lines, and a mirror has no other.
      createLogger({ level: 'error', format: 'text' });
    },
    flush: () =>
      Promise.all(
        (mayBlock ? [process.stdout, process.stderr] : []).map(
          (stream) => new Promise((resolve) => stream.write('', resolve)),
        ),
      ),
    ask: isatty(0) ? askAtTerminal : undefined,
  };
}

/** Names and errors come from backups and other servers, and must not control the terminal. */
function harmless(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, printable);
}

/** Escapes control characters, so that untrusted text is safe to print on a terminal. */
export function printable(text: string): string {
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, (character) => {
    if (character === '\n') return '\\n';
    if (character === '\t') return '\\t';
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });
}

async function askAtTerminal(question: string): Promise<string> {
  // `apply -f -` has read the input to its end.
  if (process.stdin.readableEnded) return '';
  const lines = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
  const closed = new Promise<string>((resolve) => lines.once('close', () => resolve('')));
  const reply = await Promise.race([lines.question(question), closed]);
  lines.close();
  return reply;
}

/** Formats a count, with a leading `~` if it is an estimate. */
export function amount(value: number, isEstimate: boolean): string | number {
  return isEstimate ? `~${value}` : value;
}

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** A size such as `1.5MiB`. */
export function sizeText(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(1, bytes)) / 10), SIZE_UNITS.length - 1);
  return `${Number((bytes / 1024 ** power).toFixed(1))}${SIZE_UNITS[power]}`;
}

/** Says why a result is incomplete, and makes the command fail. Does nothing without reasons. */
export function warnIncomplete(output: Output, reasons: readonly string[]): void {
  for (const reason of reasons)
    output.note(`warning: this result is incomplete, because ${reason}`);
  output.isIncomplete ||= reasons.length > 0;
}

/** {@link warnIncomplete} for a result that lacks the part of some broker groups. */
export function warnMissing(output: Output, missing: readonly MissingBrokerGroup[]): void {
  warnIncomplete(
    output,
    missing.map((one) => `broker group ${one.brokerGroup} did not respond: ${one.reason}`),
  );
}

/** Returns a function that prints a line of progress if it is new, at most once per second, after the first. */
export function progressNotes(output: Output): (line: string) => void {
  let noted = '';
  let notedAtMs = performance.now();
  return (line) => {
    if (line === noted || performance.now() < notedAtMs + 1_000) return;
    [noted, notedAtMs] = [line, performance.now()];
    output.note(printable(line));
  };
}

/** A count with its noun: "1 queue", "8 queues". */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

/**
 * Formats a table with two spaces between columns. Numeric columns are right-aligned. Cells are
 * padded by display width, so that Chinese text lines up.
 *
 * @param rows each as long as `heads`
 */
export function table(
  heads: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): readonly string[] {
  const widths = heads.map((head, column) =>
    rows.reduce(
      (width, row) => Math.max(width, stringWidth(String(row[column] ?? ''))),
      stringWidth(head),
    ),
  );
  const isNumber = (cell: string | number | undefined): boolean =>
    typeof cell === 'number' || cell === '-' || cell?.startsWith('~') === true;
  const numeric = heads.map((_, column) => rows.every((row) => isNumber(row[column])));
  const line = (cells: readonly (string | number)[]): string =>
    cells
      .map((cell, column) => {
        const padding = ' '.repeat(widths[column]! - stringWidth(String(cell)));
        return numeric[column] && rows.length > 0 ? `${padding}${cell}` : `${cell}${padding}`;
      })
      .join('  ')
      .trimEnd();
  return [line(heads), ...rows.map(line)];
}

/** Parses a size with its unit, such as `500MiB`. Returns null if invalid. */
export function bytesOf(text: string): number | null {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(\w+)$/.exec(text) ?? [];
  const power = SIZE_UNITS.indexOf(unit);
  return power < 0 ? null : Math.round(Number(number) * 1024 ** power);
}

/** Stands in a table for the role of a replica that has refused to tell it. */
export const REFUSING_ROLE = 'running (refuses this client)';

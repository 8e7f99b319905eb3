/** Where a command writes: data on stdout, everything for the person watching on stderr. */
export interface Output {
  /** A line of data. */
  data(line: string): void;
  /** A line about what is going on. */
  note(line: string): void;
  /** Nobody takes the data any more. */
  readonly isUnread?: boolean;
}

/** A pipe whose reader went away (`| head`), a terminal that was closed. */
const NOBODY_READS = ['EPIPE', 'EIO'];

/** Writes to the streams of this process. A reader that went away ends the output, not the program. */
export function processOutput(): Output {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (!NOBODY_READS.includes(error.code ?? '')) throw error;
    });
  }
  let isUnread = false;
  process.stdout.once('error', () => (isUnread = true));
  return {
    get isUnread() {
      return isUnread;
    },
    data: (line) => void process.stdout.write(line + '\n'),
    note: (line) => void process.stderr.write(line + '\n'),
  };
}

/** A number of things; a `~` tells an estimate from what was counted. */
export function amount(value: number, isEstimate: boolean): string | number {
  return isEstimate ? `~${value}` : value;
}

/**
 * Lays out rows in columns, two blanks apart; columns of numbers, also estimated ones, or `-` for none, stand right.
 * @param rows every row as long as `heads`
 */
export function table(
  heads: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): readonly string[] {
  const widths = heads.map((head, column) =>
    Math.max(head.length, ...rows.map((row) => String(row[column] ?? '').length)),
  );
  const isNumber = (cell: string | number | undefined): boolean =>
    typeof cell === 'number' || cell === '-' || cell?.startsWith('~') === true;
  const numeric = heads.map((_, column) => rows.every((row) => isNumber(row[column])));
  const line = (cells: readonly (string | number)[]): string =>
    cells
      .map((cell, column) =>
        numeric[column] && rows.length > 0
          ? String(cell).padStart(widths[column]!)
          : String(cell).padEnd(widths[column]!),
      )
      .join('  ')
      .trimEnd();
  return [line(heads), ...rows.map(line)];
}

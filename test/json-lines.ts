/* Files to which runs append one JSON value per line. A write that was cut off loses only its own value. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';

export function appendJsonLine(file: string, value: object): void {
  // The file can end in an incomplete line.
  appendFileSync(file, `\n${JSON.stringify(value)}`);
}

/** @returns the complete values, oldest first; none if the file does not exist */
export function readJsonLines<T>(file: string): T[] {
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : [];
  return lines.flatMap((line) => {
    try {
      return [JSON.parse(line) as T];
    } catch {
      return [];
    }
  });
}

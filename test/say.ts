/** Prints a line of a program that people run. */
export function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

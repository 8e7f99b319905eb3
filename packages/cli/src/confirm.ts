import { createInterface } from 'node:readline/promises';

/** Asks the user at the terminal to type "yes". Returns false if there is no terminal. */
export async function isConfirmed(question: string): Promise<boolean> {
  if (!process.stdin.isTTY) return false;
  const lines = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
  const closed = new Promise<string>((resolve) => lines.once('close', () => resolve('')));
  const reply = await Promise.race([lines.question(`${question} Type yes: `), closed]);
  lines.close();
  return reply.trim() === 'yes';
}

/*
 * The ways a password reaches the command-line tool. There is no flag for a password, because other
 * users of the machine can read command lines.
 */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { errorText } from '@raftmq/base';
import { UsageError } from './command.js';

/**
 * Reads a password from the first line of a file.
 *
 * @throws UsageError if the file is unreadable or empty
 */
export function readPasswordFile(path: string): string {
  let text;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    throw new UsageError(`cannot read the password file "${path}": ${errorText(error)}`);
  }
  const [password = ''] = text.split(/\r?\n/);
  if (password === '') throw new UsageError(`the password file "${path}" is empty`);
  return password;
}

/**
 * Reads a password from standard input: at a prompt without echo on a terminal, otherwise from the
 * first line.
 *
 * @throws UsageError if the input is empty or canceled
 */
export async function readPassword(prompt: string): Promise<string> {
  const terminal = process.stdin.isTTY === true;
  const noEcho = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: noEcho, terminal });
  if (terminal) process.stderr.write(prompt);
  const password = await new Promise<string>((resolve) => {
    lines.once('line', resolve).once('close', () => resolve(''));
  });
  lines.close();
  if (terminal) process.stderr.write('\n');
  if (password === '')
    throw new UsageError('no password was given: type it at the prompt, or pipe it to the command');
  return password;
}

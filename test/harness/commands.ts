/* Runs `raftmq` and other Node.js programs to completion. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { main } from '@raftmq/cli';
import { CHECKOUT } from '../checkout.js';

/** The path of the `raftmq` command. */
export const RAFTMQ = join(CHECKOUT, 'packages', 'cli', 'bin', 'raftmq.js');

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Environment variables. */
export type Variables = Readonly<Record<string, string>>;

/** Far longer than any command takes, even on a busy machine. */
const TIMEOUT_MS = 120_000;

/**
 * Runs a `raftmq` command in this process, which is much faster than {@link raftmq}. The command
 * sees only the given variables. Servers, `sim` and `chaos` need a process.
 */
export async function raftmqInProcess(
  args: readonly string[],
  variables: Variables = {},
  signal: AbortSignal = new AbortController().signal,
): Promise<CommandResult> {
  let stdout = '';
  let stderr = '';
  const output = {
    data: (line: string) => void (stdout += `${line}\n`),
    note: (line: string) => void (stderr += `${line}\n`),
  };
  const code = await main(args, { variables, output, signal });
  return { code, stdout, stderr };
}

/** Runs the built `raftmq` command as a child process. */
export function raftmq(args: readonly string[], variables: Variables = {}): Promise<CommandResult> {
  return runNode([RAFTMQ, ...args], TIMEOUT_MS, variables);
}

/** Runs a Node.js program with additional variables, and kills it after `timeoutMs`. */
export function runNode(
  args: readonly string[],
  timeoutMs = TIMEOUT_MS,
  variables: Variables = {},
): Promise<CommandResult> {
  const env = { ...process.env, ...variables };
  const options = { timeout: timeoutMs, maxBuffer: 64 * 1024 * 1024, env };
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : 1;
      const note = error?.killed === true ? `\n(killed after ${timeoutMs} ms)` : '';
      resolve({ code, stdout, stderr: stderr + note });
    });
  });
}

/** Whether a process exists. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

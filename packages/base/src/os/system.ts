/*
 * This folder is the only code that knows the operating system (ADR 0096). Production runs on Linux;
 * Windows and macOS are for development.
 *
 *   files.ts           replacing, deleting and syncing, also while a virus scanner holds a file
 *   directory-lock.ts  one process per data directory
 *   boot-id.ts         whether the machine has restarted
 *   sockets.ts         listening without taking another program's port; resetting connections
 *   stop-signal.ts     receiving a request to stop, and sending one to a child process
 *   outputs.ts         stdout, stderr and log files that do not block
 *   process.ts         limits, memory and priority of this process
 *   system-clock.ts    the real clock
 *   shell-word.ts      quoting for the commands that RaftMQ prints
 */
import { quoteWord } from './shell-word.js';

/** Other Unix systems are treated as macOS. */
export type OperatingSystem = 'linux' | 'macos' | 'windows';

/** The operating system of this process. */
export function operatingSystem(): OperatingSystem {
  if (process.platform === 'win32') return 'windows';
  return process.platform === 'linux' ? 'linux' : 'macos';
}

/** Node.js's name of the operating system, such as `win32`, for reports. */
export const PLATFORM_NAME: string = process.platform;

/** Quotes an argument of a command that the user pastes into a shell of this system. */
export function shellWord(text: string): string {
  return quoteWord(text, operatingSystem() === 'windows');
}

/** The lines that set environment variables in the shells of this system. */
export function setVariablesLines(variables: Readonly<Record<string, string>>): string[] {
  const entries = Object.entries(variables);
  if (operatingSystem() !== 'windows')
    return [`export ${entries.map(([name, value]) => `${name}=${shellWord(value)}`).join(' ')}`];
  return [
    'In PowerShell:',
    `  ${entries.map(([name, value]) => `$env:${name}="${value}"`).join('; ')}`,
    'In cmd.exe:',
    `  ${entries.map(([name, value]) => `set "${name}=${value}"`).join(' & ')}`,
  ];
}

/*
 * `mqshutdown`, and the part of a server that responds to it. No process is ever signaled, so a
 * reused process ID is harmless, and Windows gets a graceful shutdown too.
 *
 * A server listens on a loopback port, and describes it in a file that only its user can read. It
 * greets a connection with the ID from that file, and stops when it receives the token. It may then
 * send lines for `mqshutdown` to print.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { PortLimits } from '@raftmq/base';
import { LOOPBACK, type Hosting } from './server.js';

/** `proxy` is a broker that was started with `--enable-proxy`. */
export type Kind = 'namesrv' | 'broker' | 'proxy';

interface RunFile {
  readonly kind: Kind;
  readonly hostname: string;
  readonly pid: number;
  readonly port: number;
  readonly id: string;
  readonly token: string;
}

const MAX_CONNECTIONS = 16;
const GREETING_TIMEOUT_MS = 10_000;
const EXIT_TIMEOUT_MS = 120_000;

/** Creates a file that only this user can read, and deletes it when the process exits. */
export function writeRunFile(directory: string, name: string, text: string): string {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const path = join(directory, name);
  writeFileSync(path, text, { mode: 0o600, flag: 'wx' });
  process.on('exit', () => rmSync(path, { force: true }));
  return path;
}

export const randomName = (): string => randomBytes(16).toString('hex');

/** Handles a request to stop. `print` writes a line to the output of that `mqshutdown`. */
type OnRequest = (print: (line: string) => void) => void;

/** The first request begins the stop, and the second ends its wait. */
export function stopRequests(): Pick<Hosting, 'stopNow' | 'onDrain'> & {
  readonly requested: Promise<string>;
  readonly onRequest: OnRequest;
} {
  const steps: (() => void)[] = [];
  let printLine: ((line: string) => void) | undefined;
  return {
    requested: new Promise((resolve) => steps.push(() => resolve('mqshutdown'))),
    stopNow: new Promise((resolve) => steps.push(resolve)),
    onDrain: (text) => printLine?.(`${text} Run mqshutdown again to stop now.`),
    onRequest(print) {
      printLine = print;
      steps.shift()?.();
    },
  };
}

/**
 * Lets `mqshutdown` find this process.
 *
 * @throws if the directory is not writable
 */
export async function acceptShutdown(
  directory: string,
  kind: Kind,
  onRequest: OnRequest,
): Promise<void> {
  const id = randomName();
  const token = randomName();
  const limits = new PortLimits({
    connectionsMax: MAX_CONNECTIONS,
    timeoutMs: GREETING_TIMEOUT_MS,
  });
  const server = limits.createServer((socket) => {
    socket.write(id);
    socket.resume().once('data', (data: Buffer) => {
      limits.authenticated(socket);
      // The connection stays open, so that its end marks the exit of this process.
      if (data.length === token.length && timingSafeEqual(data, Buffer.from(token)))
        onRequest((line) => socket.write(`${line}\n`));
      else socket.destroy();
    });
  });
  await once(server.listen(0, LOOPBACK), 'listening');
  const { port } = server.address() as AddressInfo;
  const file: RunFile = { kind, hostname: hostname(), pid: process.pid, port, id, token };
  writeRunFile(directory, `${id}.json`, JSON.stringify(file));
}

/**
 * Stops this user's servers of a kind on this machine, and waits until they have exited.
 *
 * @returns the exit code: 1 if none was running, or if one did not stop
 */
export async function shutDown(
  directory: string,
  kind: Kind,
  print: (line: string) => void,
): Promise<number> {
  const files = runFiles(directory).filter(
    (file) => file.kind === kind || (kind === 'broker' && file.kind === 'proxy'),
  );
  const outcomes = await Promise.all(
    files.map(async (file) => {
      const outcome = await requestStop(file, print, () => {
        if (file.kind === 'proxy' && kind === 'broker') {
          print(`The mqbroker with proxy enable is running(${file.pid})...`);
          print(`Send shutdown request to mqbroker with proxy enable OK(${file.pid})`);
        } else {
          print(`The mq${kind}(${file.pid}) is running...`);
          print(`Send shutdown request to mq${kind}(${file.pid}) OK`);
        }
      });
      const path = join(directory, `${file.id}.json`);
      // The host name differs if machines or containers share this directory.
      if (outcome === 'gone' && file.hostname === hostname()) rmSync(path, { force: true });
      if (outcome === 'stuck')
        print(
          `The mq${kind}(${file.pid}) has not stopped. If it no longer exists, delete ${path}.`,
        );
      return outcome;
    }),
  );
  if (outcomes.every((outcome) => outcome === 'gone')) print(`No mq${kind} running.`);
  return outcomes.includes('stopped') && !outcomes.includes('stuck') ? 0 : 1;
}

function runFiles(directory: string): RunFile[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return names.flatMap((name) => {
    if (!name.endsWith('.json')) return [];
    try {
      return JSON.parse(readFileSync(join(directory, name), 'utf8')) as RunFile;
    } catch {
      // The server is just starting, or has just exited.
      return [];
    }
  });
}

function requestStop(
  { port, id, token }: RunFile,
  print: (line: string) => void,
  onSent: () => void,
): Promise<'stopped' | 'gone' | 'stuck'> {
  return new Promise((resolve) => {
    let isSent = false;
    const socket = connect(port, LOOPBACK).setTimeout(GREETING_TIMEOUT_MS);
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(isSent ? 'stopped' : 'gone'));
    socket.on('timeout', () => {
      resolve('stuck');
      socket.destroy();
    });
    socket.once('data', (greeting) => {
      if (String(greeting) !== id) {
        socket.destroy();
        return;
      }
      socket.setTimeout(EXIT_TIMEOUT_MS).write(token);
      isSent = true;
      onSent();
      socket.on('data', (lines) => print(String(lines).trimEnd()));
    });
  });
}

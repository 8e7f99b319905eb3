/*
 * Loaded into each node with `--require`. SIGURG starts a measurement, and the next SIGURG ends
 * it. After each signal, the file `$RAFTMQ_TEST_TURNS/PID` has the longest turn in ms of CPU time.
 */
import { existsSync, openSync, readSync, renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

const SCHEDSTAT = '/proc/thread-self/schedstat';
const schedstat = existsSync(SCHEDSTAT) ? openSync(SCHEDSTAT, 'r') : null;
const file = join(process.env['RAFTMQ_TEST_TURNS']!, String(process.pid));
const line = Buffer.alloc(64);

/** On Linux, the CPU time of this thread, exact to a scheduler tick; otherwise that of the process. */
function cpuMs(): number {
  if (schedstat !== null)
    return parseInt(line.toString('latin1', 0, readSync(schedstat, line, 0, 64, 0)), 10) / 1e6;
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** @returns a function that ends the profile and writes it */
function startProfile(): () => void {
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.start');
  return () =>
    session.post('Profiler.stop', (_, { profile }) => {
      writeFileSync(`${file}.cpuprofile`, JSON.stringify(profile));
      session.disconnect();
    });
}

function report(turnMs: number): void {
  writeFileSync(`${file}.next`, String(turnMs));
  renameSync(`${file}.next`, file);
}

/** @returns a function that ends the measurement and returns the longest turn */
function measure(): () => number {
  const endProfile = process.env['RAFTMQ_TEST_PROFILES'] === 'true' ? startProfile() : null;
  let longestMs = 0;
  let lastMs = cpuMs();
  const sample = (): void => {
    const nowMs = cpuMs();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  };
  const timer = setInterval(sample, 1).unref();
  return () => {
    sample();
    clearInterval(timer);
    endProfile?.();
    return longestMs;
  };
}

let end: (() => number) | null = null;

function toggle(): void {
  const turnMs = end?.() ?? 0;
  end = end === null ? measure() : null;
  report(turnMs);
}

if (isMainThread) process.on('SIGURG', toggle);

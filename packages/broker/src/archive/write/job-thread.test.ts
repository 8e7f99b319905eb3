import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { silentLogger } from '@raftmq/base';
import { type ArchiveJob } from '@raftmq/broker-store';
import { ManualClock } from '../../testing/single-node.js';
import { JobThread } from './job-thread.js';

const PROGRAM = `
const { parentPort, threadId, workerData: { name, directory } } = require('node:worker_threads');
setInterval(() => undefined, 1000);
if (name === 'ok') parentPort.postMessage({ file: threadId });
else require('node:fs').writeFileSync(directory + '/' + name + '.data.tmp', '');
if (name === 'crash') throw new Error('out of memory');
if (name === 'full') parentPort.postMessage({ message: 'no space', code: 'ENOSPC' });`;
const clock = new ManualClock();
let directory: string;
let thread: JobThread;
const run = (name: string) => thread.run({ name, directory } as ArchiveJob);

beforeEach(() => {
  directory = mkdtempSync(`${tmpdir()}/raftmq-job-thread-`);
  writeFileSync(`${directory}/worker.js`, PROGRAM);
  thread = new JobThread({ clock, logger: silentLogger, program: `${directory}/worker.js` });
});
afterEach(async () => {
  await thread.close();
  rmSync(directory, { recursive: true });
});

test('each job has its own thread, and errors keep their code', async () => {
  const first = await run('ok');
  await expect(run('full')).rejects.toMatchObject({ code: 'ENOSPC' });
  expect(await run('ok')).not.toBe(first);
});

test('a crash, a timeout or a stop fails only the running job, and leaves no file', async () => {
  await expect(run('crash')).rejects.toThrow('out of memory');
  for (const end of [() => clock.advance(3_600_000), () => thread.close()]) {
    await run('ok');
    await Promise.all([expect(run('hang')).rejects.toThrow('was stopped'), end()]);
  }
  expect([readdirSync(directory), clock.timerCount]).toEqual([['worker.js'], 0]);
});

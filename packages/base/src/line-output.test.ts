import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { droppedLines, LineOutput, onLinesDropped, type LineCounts } from './line-output.js';

const LINE = `${'x'.repeat(1_023)}\n`;

let reports: LineCounts[];
let taken: string;
let freeBytes: number;

onLinesDropped.add((_, counts) => reports.push(counts));
beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['performance'] });
  [reports, taken, freeBytes] = [[], '', 0];
  droppedLines.clear();
});
afterEach(() => void jest.useRealTimers());

function write(bytes: Buffer): number {
  if (freeBytes === 0) throw Object.assign(new Error('full'), { code: 'EAGAIN' });
  const sizeBytes = Math.min(freeBytes, bytes.length);
  freeBytes -= sizeBytes;
  taken += bytes.toString('utf8', 0, sizeBytes);
  return sizeBytes;
}

test('lines wait for a reader in order, also one that is partly written', async () => {
  const output = new LineOutput('pipe', { write });
  freeBytes = 5;
  for (const line of ['one\n', 'two\n', 'three\n']) output.write(line);
  expect(taken).toBe('one\nt');
  freeBytes = Infinity;
  await jest.advanceTimersByTimeAsync(1_000);
  expect([taken, reports, jest.getTimerCount()]).toEqual(['one\ntwo\nthree\n', [], 0]);
});

test('a full buffer drops and counts lines, but still takes audit events and a fatal error', async () => {
  const output = new LineOutput('pipe', { write });
  for (let n = 0; n < 1_100; n++) output.write(LINE);
  for (let n = 0; n < 1_030; n++) output.write(LINE, 'audit');
  output.write('fatal\n', 'essential');
  const dropped = { log: 76, audit: 6, essential: 0 };
  expect([droppedLines.get('pipe'), reports]).toEqual([dropped, []]);
  freeBytes = Infinity;
  await jest.advanceTimersByTimeAsync(1_000);
  expect(reports).toEqual([dropped]);
  expect(taken === `${LINE.repeat(2_048)}fatal\n`).toBe(true);
});

test('at the exit, a fatal error overtakes the lines that a slow reader cannot take', () => {
  const output = new LineOutput('pipe', {
    write: (bytes) => {
      if (reports.length > 0) freeBytes = Infinity;
      return write(bytes);
    },
  });
  freeBytes = 2;
  for (const line of ['begun\n', 'lost\n']) output.write(line);
  output.write('fatal\n', 'essential');
  output.finish();
  expect([taken, reports]).toEqual(['begun\nfatal\n', [{ log: 1, audit: 0, essential: 0 }]]);
});

test('a file that hangs takes one thread, and the exit does not write to it', async () => {
  let end!: () => void;
  const writeInPool = jest
    .fn(async (bytes: Buffer) => write(bytes))
    .mockImplementationOnce((bytes) => new Promise((done) => (end = () => done(write(bytes)))));
  const output = new LineOutput('file', { write, writeInPool });
  freeBytes = Infinity;
  for (let n = 0; n < 6; n++) {
    output.write(`${n}\n`);
    await jest.advanceTimersByTimeAsync(1_000);
  }
  output.finish();
  expect([output.isHanging, writeInPool.mock.calls.length, taken]).toEqual([true, 1, '']);
  end();
  await jest.advanceTimersByTimeAsync(0);
  expect([output.isHanging, taken]).toEqual([false, '0\n1\n2\n3\n4\n5\n']);
});

test('lines wait for a full disk', async () => {
  const output = new LineOutput('file', { write, writeInPool: async (bytes) => write(bytes) });
  output.write('kept\n');
  await jest.advanceTimersByTimeAsync(10_000);
  freeBytes = Infinity;
  await jest.advanceTimersByTimeAsync(1_000);
  expect(taken).toBe('kept\n');
});

test('a wait for audit lines ends with their write, and only the first one pays for a stalled reader', async () => {
  const output = new LineOutput('pipe', { write });
  const results: (string | null)[] = [];
  const audit = async (afterMs: number): Promise<void> => {
    output.write('event\n', 'audit');
    void output.untilAuditWritten(1_000).then((late) => results.push(late));
    await jest.advanceTimersByTimeAsync(afterMs);
  };
  await audit(999);
  expect(results).toEqual([]);
  await jest.advanceTimersByTimeAsync(1);
  await audit(0);
  expect(results.splice(0)).toEqual(['pipe', 'pipe']);

  freeBytes = 'event\n'.length * 2;
  await jest.advanceTimersByTimeAsync(1_000);
  await audit(100);
  expect(results).toEqual([]);
  // Later lines do not prolong the wait.
  output.write('other\n');
  freeBytes = 'event\n'.length;
  await jest.advanceTimersByTimeAsync(500);
  expect([results, taken]).toEqual([[null], 'event\n'.repeat(3)]);
  freeBytes = Infinity;
  await jest.advanceTimersByTimeAsync(1_000);
});

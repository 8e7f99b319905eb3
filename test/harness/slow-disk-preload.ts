/* For `node --require`: delays each sync of a broker by the time that `slow-disk.ts` has set. */
import fs from 'node:fs';

const POLL_MS = 100;
const FLAG = '--data-dir=';
const dataDir = process.argv.find((word) => word.startsWith(FLAG))?.slice(FLAG.length);
const delayFile = `${dataDir}.sync-delay`;

function afterDelay(startedMs: number, run: () => void): void {
  const delayMs = fs.existsSync(delayFile) ? Number(fs.readFileSync(delayFile, 'latin1')) : 0;
  const leftMs = startedMs + delayMs - performance.now();
  if (leftMs <= 0) run();
  else setTimeout(afterDelay, Math.min(leftMs, POLL_MS), startedMs, run);
}

for (const name of ['fsync', 'fdatasync'] as const) {
  const sync = fs[name];
  const delayed = (fd: number, done: fs.NoParamCallback): void =>
    afterDelay(performance.now(), () => sync(fd, done));
  Object.assign(fs, { [name]: delayed });
}

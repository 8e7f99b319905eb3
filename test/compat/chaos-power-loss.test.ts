import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { createPrng, type Prng } from '@raftmq/base';
import { dropUnsynced } from '../../chaos/src/machines/power-loss.js';
import { buildShim, Switches } from '../../chaos/src/machines/shim.js';
import { describeWith } from '../with-tools.js';

(process.platform === 'linux' ? describeWith('cc') : describe.skip)(
  'a simulated power loss',
  () => {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-power-'));
    const shim = buildShim(directory);
    afterAll(() => rmSync(directory, { recursive: true }));

    /** Runs each program as a process, simulates a power loss, and returns the file's content. */
    function left(programs: readonly string[], tear: Prng | null = null): string {
      if (typeof shim !== 'string') throw shim;
      const cwd = mkdtempSync(join(directory, 'disk-'));
      const journals = programs.map((program, i) => {
        const env = {
          LD_PRELOAD: shim,
          CHAOS_SWITCHES: new Switches(`${cwd}.switches`).path,
          CHAOS_JOURNAL: `${cwd}.${i}`,
          UV_USE_IO_URING: '0',
        };
        execFileSync(
          process.execPath,
          ['-e', `const fd = fs.openSync('file', '${i === 0 ? 'w' : 'r+'}'); ${program}`],
          { cwd, env },
        );
        return env.CHAOS_JOURNAL;
      });
      dropUnsynced(cwd, journals, tear);
      return readFileSync(join(cwd, 'file'), 'utf8');
    }
    const synced = "fs.writeSync(fd, 'kept'); fs.fdatasyncSync(fd);";

    test('reverts what was appended or overwritten since the last sync', () => {
      expect(
        left([
          `${synced} fs.writeSync(fd, 'gone'); fs.writev(fd, [Buffer.from('a'), Buffer.from('b')], 1, () => {})`,
        ]),
      ).toBe('kept');
    });

    test('drops what an earlier process wrote, unless a later one synced it', () => {
      expect(left(["fs.writeSync(fd, 'old')", ''])).toBe('');
      expect(left(["fs.writeSync(fd, 'old')", 'fs.fsyncSync(fd)'])).toBe('old');
    });

    test('tears a write at the end of a sector', () => {
      const text = left([`${synced} fs.writeSync(fd, 'x'.repeat(100_000))`], createPrng(1));
      expect(text).toMatch(/^keptx+$/);
      expect(text.length % 512).toBe(0);
    });
  },
);

import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { type Prng } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { filesBelow } from '../machines/power-loss.js';
import { until } from '../util/time.js';
import { describeVictim, type FaultKind, type FaultKinds } from './fault.js';

/** Picks each part of the data directory with equal probability, then a file in that part. */
function pickFile(directory: string, random: Prng): string {
  const files = filesBelow(directory).filter((path) => statSync(path).size > 0);
  const partOf = (path: string): string => relative(directory, path).split(sep)[0]!;
  const part = random.pick([...new Set(files.map(partOf))]);
  return random.pick(files.filter((path) => partOf(path) === part));
}

/**
 * Builds a fault that corrupts a file. If the broker then refuses to start, its data directory is
 * wiped, as an operator would do.
 */
function corruptionFault(
  what: string,
  damage: (path: string, position: number) => string,
): FaultKind<Machine> {
  return {
    what,
    needs: ['files'],
    async inject(context) {
      const { victim, random, cluster, env } = context;
      await victim.kill();
      victim.clearJournals();
      const path = pickFile(victim.dataDirectory, random);
      const description = damage(path, random.integer(0, statSync(path).size - 1));
      const detail = `${describeVictim(context)}, ${relative(victim.dataDirectory, path)} ${description}`;
      victim.damagedFiles.push(path);
      victim.mayExit = true;
      await victim.start();
      await until(`${detail} to recover or exit`, env.timeoutMs, () =>
        victim.isRunning ? cluster.checkHealthy() : undefined,
      );
      victim.mayExit = false;
      if (victim.isRunning) return { detail: `${detail}: the broker kept running` };
      victim.wipe();
      return { detail: `${detail}: the broker refused to start, and its disk was wiped` };
    },
  };
}

export const fileFaults: FaultKinds<Machine> = {
  'flip-bit': corruptionFault(
    'kill a broker and flip a bit in one of its files',
    (path, position) => {
      const bytes = readFileSync(path);
      bytes[position]! ^= 1 << (position % 7);
      writeFileSync(path, bytes);
      return `at byte ${position}`;
    },
  ),
  'truncate-file': corruptionFault(
    'kill a broker and truncate one of its files',
    (path, position) => {
      truncateSync(path, position);
      return `truncated to ${position} bytes`;
    },
  ),
  'delete-file': corruptionFault('kill a broker and delete one of its files', (path) => {
    rmSync(path);
    return 'deleted';
  }),
  'wipe-disk': {
    what: 'kill a broker and restart it with an empty disk',
    needs: ['files'],
    async inject(context) {
      const reason = context.victim.detectedCorruption
        ? ', after it detected an earlier file corruption'
        : '';
      await context.victim.kill();
      context.victim.wipe();
      return { detail: describeVictim(context) + reason };
    },
  },
};

import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { type Prng } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { filesBelow } from '../machines/power-loss.js';
import { until } from '../util/time.js';
import { describeVictim, type FaultKind, type FaultKinds } from './fault.js';

/** Each part of the data directory as often as the others, however many files it has. */
function pickFile(directory: string, random: Prng): string {
  const files = filesBelow(directory).filter((path) => statSync(path).size > 0);
  const partOf = (path: string): string => relative(directory, path).split(sep)[0]!;
  const part = random.pick([...new Set(files.map(partOf))]);
  return random.pick(files.filter((path) => partOf(path) === part));
}

/** A broker that refuses its files gets an empty data directory, as an operator would give it. */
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
      const how = damage(path, random.integer(0, statSync(path).size - 1));
      const detail = `${describeVictim(context)}, ${relative(victim.dataDirectory, path)} ${how}`;
      victim.damagedFiles.push(path);
      victim.mayExit = true;
      await victim.start();
      await until(`${detail}, to come back or give up`, env.timeoutMs, () =>
        victim.isRunning ? cluster.checkHealthy() : undefined,
      );
      victim.mayExit = false;
      if (victim.isRunning) return { detail: `${detail}: it went on` };
      victim.wipe();
      return { detail: `${detail}: it refused, and got an empty disk` };
    },
  };
}

export const fileFaults: FaultKinds<Machine> = {
  'flip-bit': corruptionFault('a bit flips in a file of a killed broker', (path, position) => {
    const bytes = readFileSync(path);
    bytes[position]! ^= 1 << (position % 7);
    writeFileSync(path, bytes);
    return `at byte ${position}`;
  }),
  'truncate-file': corruptionFault('a file of a killed broker loses its end', (path, position) => {
    truncateSync(path, position);
    return `cut to ${position} bytes`;
  }),
  'delete-file': corruptionFault('a file of a killed broker is gone', (path) => {
    rmSync(path);
    return 'deleted';
  }),
  'wipe-disk': {
    what: 'a killed broker comes back with an empty disk',
    needs: ['files'],
    async inject(context) {
      const why = context.victim.detectedCorruption
        ? ', which had met an earlier damage of its files'
        : '';
      await context.victim.kill();
      context.victim.wipe();
      return { detail: describeVictim(context) + why };
    },
  },
};

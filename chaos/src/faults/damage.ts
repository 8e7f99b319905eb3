/*
 * Faults that damage the files of all replicas at once. One intact copy of each log entry remains,
 * so the brokers must repair everything by themselves. The only operator action is a scrub.
 */
import { closeSync, existsSync, openSync, readSync, statSync, writeSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Prng } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { filesBelow } from '../machines/power-loss.js';
import { nowMs, until } from '../util/time.js';
import {
  describeVictim,
  shuffled,
  type FaultContext,
  type FaultKind,
  type FaultKinds,
} from './fault.js';
import { commonEntries, lastEntry, placeOf, separateRanges, type Range } from './log-files.js';

const FIRST_SEGMENT = '0'.repeat(20);
const BLOCK_SIZES_BYTES = [512, 4096];
/** A broker gives up a disk that keeps needing rebuilds, unless a minute passes without one. */
const REBUILD_PAUSE_MS = 65_000;
/** By cluster, when the last fault that causes rebuilds ended. */
const rebuiltAtMs = new WeakMap<object, number>();

/** A part of a file that may be damaged. */
interface Place extends Range {
  readonly machine: Machine;
  readonly path: string;
}

/**
 * Chooses places for damage in two steps: while all brokers run, and after some have stopped.
 */
type Chooser = (context: FaultContext<Machine>) => Promise<() => Place[]>;

const machinesOf = ({ leader, followers }: FaultContext<Machine>): Machine[] => [
  leader,
  ...followers,
];

const logOf = (machine: Machine): string => join(machine.dataDirectory, 'commitlog');
const inLog = (machine: Machine, range: Range): Place[] => {
  const place = placeOf(logOf(machine), range);
  return place === null ? [] : [{ machine, ...place }];
};

/** Separate ranges of entries that are committed, and that every replica has. */
async function committedRanges(context: FaultContext<Machine>, count: number): Promise<Range[]> {
  // A broker may delete a segment while it is read.
  const entries = await until('the logs', context.env.timeoutMs, () =>
    commonEntries(machinesOf(context).map(logOf), context.random),
  );
  await context.waitForSends();
  await context.recover();
  return separateRanges(entries, count, context.random);
}

/**
 * Different entries on each replica; sometimes also those of the next replica. One stopped replica
 * may also lose its last entry, which it cannot tell from a torn write.
 */
const inLogs: Chooser = async (context) => {
  const { random } = context;
  const machines = shuffled(machinesOf(context), random);
  const ranges = await committedRanges(context, machines.length);
  const places = ranges.flatMap((range, i) =>
    [i, ...(machines.length > 2 && random.withProbability(0.3) ? [i + 1] : [])].flatMap((n) =>
      inLog(machines[n % machines.length]!, range),
    ),
  );
  return () => {
    const stopped = machines.find(({ isRunning }) => !isRunning);
    const last = stopped && random.withProbability(0.5) && lastEntry(logOf(stopped));
    return last ? [...places, ...inLog(stopped, last)] : places;
  };
};

/** One file of each replica, whose path in the data directory matches. */
function inFiles(pattern: RegExp): Chooser {
  return async (context) => () =>
    machinesOf(context).flatMap((machine) => {
      const places = filesBelow(machine.dataDirectory)
        .filter((path) => pattern.test(relative(machine.dataDirectory, path)))
        .map((path) => {
          const end = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
          return { machine, path, from: 0, end };
        })
        .filter(({ end }) => end > 0);
      return places.length === 0 ? [] : [context.random.pick(places)];
    });
}

/** A log without its first segment cannot rebuild the state, so one state store must stay intact. */
const inState: Chooser = async (context) => {
  const places = await inFiles(/^state\/.*\.sst$/)(context);
  const isWhole = (machine: Machine): boolean => existsSync(join(logOf(machine), FIRST_SEGMENT));
  return () => {
    const spared = machinesOf(context).every(isWhole) ? null : context.victim;
    return places().filter(({ machine }) => machine !== spared);
  };
};
const inDerived = inFiles(/^(queues\/|index\/|commitlog\/\d+\.idx$)/);

/** On one replica only, so that the others have an intact copy. */
const inArchive: Chooser = async (context) => {
  const places = await inFiles(/^archive\/.*\.(data|index)$/)(context);
  return () => places().filter(({ machine }) => machine === context.victim);
};

/** Flips a bit or zeroes a block in place, and changes no byte outside `from` and `end`. */
function damage({ path, from, end }: Place, random: Prng): string {
  const at = random.integer(from, end - 1);
  const fd = openSync(path, 'r+');
  try {
    if (random.withProbability(0.5)) {
      const byte = Buffer.alloc(1);
      readSync(fd, byte, 0, 1, at);
      writeSync(fd, Buffer.of(byte[0]! ^ (1 << random.integer(0, 7))), 0, 1, at);
      return `a bit at ${at}`;
    }
    const blockBytes = random.pick(BLOCK_SIZES_BYTES);
    const block = at - (at % blockBytes);
    const start = Math.max(from, block);
    const sizeBytes = Math.min(end, block + blockBytes) - start;
    writeSync(fd, Buffer.alloc(sizeBytes), 0, sizeBytes, start);
    return `${sizeBytes} zeros at ${start}`;
  } finally {
    closeSync(fd);
  }
}

/** @returns a description of each place that was damaged */
function damageAll(places: readonly Place[], random: Prng): string[] {
  return places.flatMap((place) => {
    const { machine, path } = place;
    const name = `${machine.name}${machine.isRunning ? '' : ' (stopped)'}`;
    try {
      return `${name} ${relative(machine.dataDirectory, path)}: ${damage(place, random)}`;
    } catch (error) {
      // A running broker may have deleted the file.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}

/** Scrubs until a pass finds nothing. @returns the number of damaged places that it found */
async function scrubUntilIntact({ cluster, env, recover }: FaultContext): Promise<number> {
  let found = 0;
  await until('a scrub that finds no damage', env.timeoutMs, async () => {
    await recover();
    const pass = await cluster.scrub!();
    found += pass.found;
    if (pass.problems.length > 0) throw new Error(pass.problems.join('; '));
    return pass.found === 0;
  });
  return found;
}

function damageFault(what: string, choosers: readonly Chooser[]): FaultKind<Machine> {
  return {
    what,
    needs: ['files', 'scrub'],
    async inject(context) {
      const { random, cluster } = context;
      const rebuilds = choosers.some((choose) => choose === inState || choose === inDerived);
      if (rebuilds && rebuiltAtMs.has(cluster))
        await sleep(Math.max(0, rebuiltAtMs.get(cluster)! + REBUILD_PAUSE_MS - nowMs()));
      // An earlier fault may have left damage in the copy that must stay intact.
      await scrubUntilIntact(context);
      const chosen = [];
      for (const choose of choosers) chosen.push(await choose(context));
      const stopped = machinesOf(context).filter(() => random.withProbability(0.5));
      await Promise.all(
        stopped.map((one) => (random.withProbability(0.5) ? one.kill() : one.stop())),
      );
      for (const machine of stopped) machine.clearJournals();
      const parts = damageAll(
        chosen.flatMap((places) => places()),
        random,
      );
      await context.recover();
      // Clients run beside the damage, and may find it first.
      await context.hold();
      const found = await scrubUntilIntact(context);
      if (rebuilds) rebuiltAtMs.set(cluster, nowMs());
      return { detail: `${parts.join(', ')}; the scrub found ${found}`, struck: parts.length > 0 };
    },
  };
}

export const damageFaults: FaultKinds<Machine> = {
  'damage-logs': damageFault(
    'flip bits and zero blocks in the commit logs of all brokers, running or stopped',
    [inLogs],
  ),
  'damage-state': damageFault('the same in their state stores', [inState]),
  'damage-derived': damageFault('the same in their ConsumeQueues and indexes', [inDerived]),
  'damage-all': damageFault('all three kinds of damage at once', [inLogs, inState, inDerived]),
  'damage-archive': {
    ...damageFault('damage an archive file of one broker; requires --small-disks', [inArchive]),
    needs: ['files', 'scrub', 'archive'],
  },
  'damage-copy-down': {
    what: 'damage an entry on all brokers but one, which is down and has the only intact copy',
    needs: ['files', 'scrub', 'whole-log'],
    namedBy: ['log-damaged'],
    async inject(context) {
      const { victim, cluster, env } = context;
      await scrubUntilIntact(context);
      const [{ from }] = (await committedRanges(context, 1)) as [Range];
      const others = machinesOf(context).filter((machine) => machine !== victim);
      // A broker would repair a recent entry from its own cache.
      for (const machine of others) {
        await machine.stop();
        await context.recover();
      }
      await victim.kill();
      // The first byte of an entry is not zero, so both kinds of damage change it.
      const places = others.flatMap((machine) => inLog(machine, { from, end: from + 1 }));
      const parts = damageAll(places, context.random);
      await until('a scrub', env.timeoutMs, () => cluster.scrub!());
      await context.hold();
      await scrubUntilIntact(context);
      return { detail: `${parts.join(', ')}; ${describeVictim(context)} was down` };
    },
  },
};

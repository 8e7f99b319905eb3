/*
 * Faults that damage the files of all replicas at once. One intact copy of each log entry remains,
 * so the brokers must repair everything by themselves. The only operator action is a scrub.
 */
import { closeSync, existsSync, openSync, readFileSync, statSync, writeSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, type Prng } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { filesBelow } from '../machines/power-loss.js';
import { nowMs, until } from '../util/time.js';
import { corrupt } from './corruption.js';
import {
  describeVictim,
  shuffled,
  type FaultContext,
  type FaultKind,
  type FaultKinds,
  type FaultResult,
} from './fault.js';
import { commonEntries, lastEntry, placeOf, separateRanges, type Range } from './log-files.js';

/** In the log of a broker that has found damage. */
const DAMAGE_REPORT = /^\S+ (WARN|ERROR) .*(damaged|checksum)/m;
/** A broker gives up a disk that keeps needing rebuilds, unless a minute passes without one. */
const REBUILD_PAUSE_MS = 65_000;
/** By cluster, when the last fault that causes rebuilds ended. */
const rebuiltAtMs = new WeakMap<object, number>();

/** A part of a file that may be damaged. */
export interface Place extends Range {
  readonly machine: Machine;
  readonly path: string;
  /** For a file that never changes: the content that a repair must restore. */
  readonly original?: Buffer;
}

/**
 * Chooses places for damage in two steps: while all brokers run, and after some have stopped.
 */
type Chooser = (context: FaultContext<Machine>) => Promise<() => Promise<Place[]>>;

/** One kind of data to damage. */
export interface Damage {
  readonly choose: Chooser;
  /** The fault counts only if it has changed a file of every broker. */
  readonly isEverywhere?: true;
  /** A broker repairs this damage with a rebuild. */
  readonly rebuilds?: true;
}

export const machinesOf = ({ leader, followers }: FaultContext<Machine>): Machine[] => [
  leader,
  ...followers,
];

export const logOf = (machine: Machine): string => join(machine.dataDirectory, 'commitlog');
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
  return async () => {
    const stopped = machines.find(({ isRunning }) => !isRunning);
    const last = stopped && random.withProbability(0.5) && lastEntry(logOf(stopped));
    if (!last) return places;
    // One of two replicas commits alone while the other one stops.
    const hasCopy = (other: Machine): boolean =>
      other !== stopped && (lastEntry(logOf(other))?.end ?? 0) >= last.end;
    return machines.length > 2 || machines.some(hasCopy)
      ? [...places, ...inLog(stopped, last)]
      : places;
  };
};

/** One file of each replica, whose path in the data directory matches. */
export function inFiles(pattern: RegExp): Chooser {
  return async (context) => async () =>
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

const LOGS: Damage = { choose: inLogs };
export const STATE: Damage = {
  choose: inFiles(/^state\/.*\.sst$/),
  isEverywhere: true,
  rebuilds: true,
};
const DERIVED: Damage = {
  choose: inFiles(/^(queues\/|index\/|commitlog\/\d+\.idx$)/),
  rebuilds: true,
};

/** On one replica only, so that the others have an intact copy. */
const ARCHIVE: Damage = {
  async choose(context) {
    const places = await inFiles(/^archive\/.*\.(data|index)$/)(context);
    return async () => (await places()).filter(({ machine }) => machine === context.victim);
  },
};

/** Writes only the changed bytes, because a broker may write to the same file. */
function damage(place: Place, random: Prng): string | null {
  const fd = openSync(place.path, 'r+');
  try {
    const bytes = readFileSync(fd);
    if (bytes.length < place.end) return null;
    const { from, end, text } = corrupt(bytes, place, random);
    writeSync(fd, bytes, from, end - from, from);
    return text;
  } finally {
    closeSync(fd);
  }
}

/** @returns the places that were damaged, each with a description */
export function damageAll(places: readonly Place[], random: Prng): (Place & { text: string })[] {
  return places.flatMap((place) => {
    const { machine, path } = place;
    const name = `${machine.name}${machine.isRunning ? '' : ' (stopped)'}`;
    try {
      const how = damage(place, random);
      const text = `${name} ${relative(machine.dataDirectory, path)}: ${how}`;
      return how === null ? [] : [{ ...place, text }];
    } catch (error) {
      // A running broker may have deleted the file.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}

/** @returns a function that names the brokers that have logged damage since this call */
export function watchForDamage(context: FaultContext<Machine>): () => string[] {
  const logs = machinesOf(context).map((machine) => [machine.name, machine.watchLog()] as const);
  return () => logs.filter(([, logged]) => DAMAGE_REPORT.test(logged())).map(([name]) => name);
}

/** Scrubs until a pass finds nothing. @returns the number of damaged places that it found */
export async function scrubUntilIntact({ cluster, env, recover }: FaultContext): Promise<number> {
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

/** Runs a fault that causes rebuilds, after a pause if another one has just ended. */
export async function waitBetweenRebuilds<T>(
  { cluster }: FaultContext,
  inject: () => Promise<T>,
): Promise<T> {
  await sleep(Math.max(0, (rebuiltAtMs.get(cluster) ?? -Infinity) + REBUILD_PAUSE_MS - nowMs()));
  const result = await inject();
  rebuiltAtMs.set(cluster, nowMs());
  return result;
}

async function injectDamage(
  context: FaultContext<Machine>,
  damages: readonly Damage[],
): Promise<FaultResult> {
  const { random, env } = context;
  const machines = machinesOf(context);
  // An earlier fault may have left damage in the copy that must stay intact.
  await scrubUntilIntact(context);
  const chosen = [];
  for (const { choose } of damages) chosen.push(await choose(context));
  const stopped = machines.filter(() => random.withProbability(0.5));
  await Promise.all(stopped.map((one) => (random.withProbability(0.5) ? one.kill() : one.stop())));
  for (const machine of stopped) machine.clearJournals();
  const noticed = watchForDamage(context);
  const damaged: (Place & { text: string })[][] = [];
  for (const places of chosen) damaged.push(damageAll(await places(), random));
  const isComplete = damages.every(({ isEverywhere }, i) => {
    const { size } = new Set(damaged[i]!.map(({ machine }) => machine));
    return size >= (isEverywhere ? machines.length : 1);
  });
  const texts = damaged
    .flat()
    .map(({ text }) => text)
    .join(', ');
  try {
    await context.recover();
    // Clients run beside the damage, and may find it first.
    await context.hold();
    const found = await scrubUntilIntact(context);
    for (const { path, original } of damaged.flat())
      if (original !== undefined)
        await until(
          `the repair of ${path}`,
          env.timeoutMs,
          () => !existsSync(path) || original.equals(readFileSync(path)),
        );
    const names = noticed();
    return {
      detail: `${texts}; the scrub found ${found}, and ${names.join(', ') || 'no broker'} logged damage`,
      struck: isComplete && found + names.length > 0,
    };
  } catch (error) {
    throw new Error(`${errorText(error)}; the damage was: ${texts}`);
  }
}

export function damageFault(what: string, damages: readonly Damage[]): FaultKind<Machine> {
  return {
    what,
    needs: ['files', 'scrub'],
    inject: (context) =>
      damages.some(({ rebuilds }) => rebuilds)
        ? waitBetweenRebuilds(context, () => injectDamage(context, damages))
        : injectDamage(context, damages),
  };
}

export const damageFaults: FaultKinds<Machine> = {
  'damage-logs': damageFault(
    'flip bits and zero blocks in the commit logs of all brokers, running or stopped',
    [LOGS],
  ),
  'damage-state': damageFault('the same in their state stores', [STATE]),
  'damage-derived': damageFault('the same in their ConsumeQueues and indexes', [DERIVED]),
  'damage-all': damageFault('all three kinds of damage at once', [LOGS, STATE, DERIVED]),
  'damage-archive': {
    ...damageFault('damage an archive file of one broker; requires --small-disks or --minio', [
      ARCHIVE,
    ]),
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
      const parts = damageAll(places, context.random).map(({ text }) => text);
      await until('a scrub', env.timeoutMs, () => cluster.scrub!());
      await context.hold();
      await scrubUntilIntact(context);
      return { detail: `${parts.join(', ')}; ${describeVictim(context)} was down` };
    },
  },
};

/*
 * Faults of a run with `--minio`. They damage archive files and objects, and leave one intact copy
 * of each block, or they change the leader while a replica installs a snapshot.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join, posix } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMqError } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { nowMs, until } from '../util/time.js';
import {
  blocksOf,
  commonFiles,
  objectsOf,
  partPath,
  spreadDamage,
  type Part,
} from './archive-files.js';
import { corrupt, type Corruption } from './corruption.js';
import {
  damageAll,
  damageFault,
  inFiles,
  logOf,
  machinesOf,
  scrubUntilIntact,
  STATE,
  waitBetweenRebuilds,
  watchForDamage,
  type Damage,
  type Place,
} from './damage.js';
import { type FaultContext, type FaultKind, type FaultKinds } from './fault.js';
import { positionsOf } from './log-files.js';

type Context = FaultContext<Machine>;

/** How long a fault waits for the situation that it needs. After that, it has no effect. */
const SETUP_MS_MAX = 60_000;
/** A slave refuses a promotion until it has noticed that its master is down. */
const REFUSAL_MS = 10_000;
const INSTALLED = 'snapshot installed';

/** @returns null if `ask` has returned nothing else within {@link SETUP_MS_MAX} */
async function setUp<T>(ask: () => Promise<T | false> | T | false): Promise<T | null> {
  const endMs = nowMs() + SETUP_MS_MAX;
  const { found } = await until('the setup of a fault', 2 * SETUP_MS_MAX, async () => {
    const result = await ask();
    return result === false ? nowMs() > endMs && { found: null } : { found: result };
  });
  return found;
}

/** null if a broker has deleted the part. */
function readPart(machine: Machine, name: string, part: Part): Buffer | null {
  try {
    return readFileSync(partPath(machine, name, part));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

/** The files with this part on all replicas that are not in the bucket yet, oldest first. */
async function localFiles(context: Context, part: Part): Promise<string[]> {
  const keys = await context.cluster.minio!.keys();
  return commonFiles(machinesOf(context), part).filter(
    (name) => objectsOf(keys, name, 'data').length === 0,
  );
}

/** The same file on all replicas. Each damaged block is intact on exactly one of them. */
const BLOCKS: Damage = {
  isEverywhere: true,
  choose: async (context) => async () => {
    const machines = machinesOf(context);
    for (const name of (await localFiles(context, 'data')).reverse()) {
      const original = readPart(machines[0]!, name, 'data');
      const spread = original && spreadDamage(blocksOf(original), machines.length, context.random);
      if (!spread) continue;
      return machines.flatMap((machine, i) => {
        const path = partPath(machine, name, 'data');
        return spread[i]!.map((block) => ({ machine, path, original, ...block }));
      });
    }
    return [];
  },
};

/** The index part of one file on all replicas, and in the bucket. Only its data part can rebuild it. */
const INDEXES: Damage = {
  isEverywhere: true,
  choose: async (context) => async () => {
    const { random, cluster } = context;
    const machines = machinesOf(context);
    const keys = await cluster.minio!.keys();
    const names = random.withProbability(0.5)
      ? await localFiles(context, 'index')
      : commonFiles(machines, 'index');
    if (names.length === 0) return [];
    const name = random.pick(names);
    const original = readPart(machines[0]!, name, 'index');
    if (original === null) return [];
    const whole = { from: 0, end: original.length };
    for (const key of objectsOf(keys, name, 'index')) {
      const bytes = Buffer.from(original);
      corrupt(bytes, whole, random);
      await cluster.minio!.write(key, bytes);
    }
    return machines.map((machine) => {
      return { machine, path: partPath(machine, name, 'index'), original, ...whole };
    });
  },
};

/** The second copy of one follower's state. Without both, that follower needs a snapshot install. */
const SNAPSHOT: Damage = {
  async choose(context) {
    const places = await inFiles(/^install\/snapshot$/)(context);
    return async () => (await places()).filter(({ machine }) => machine === context.followers[0]);
  },
};

function archiveFault(what: string, damages: readonly Damage[]): FaultKind<Machine> {
  return { ...damageFault(what, damages), needs: ['files', 'scrub', 'minio'] };
}

/**
 * A broker keeps its copy of an uploaded file until it has verified the object. A follower that is
 * cut off from the bucket therefore has the only other copy of a new object.
 */
function objectFault(what: string, how: Corruption | 'delete'): FaultKind<Machine> {
  return {
    what,
    needs: ['files', 'scrub', 'minio'],
    async inject(context) {
      const { cluster, env, followers } = context;
      const minio = cluster.minio!;
      const [holder] = followers;
      await scrubUntilIntact(context);
      minio.setCutOff(holder, true);
      const damaged = await damageNewObject(context, holder, how).finally(() =>
        minio.setCutOff(holder, false),
      );
      if (damaged === null) return { detail: 'no new object had a local copy', struck: false };
      const { name, original, parts, noticed } = damaged;
      const found = await scrubUntilIntact(context);
      await until(`an intact object of ${name}`, env.timeoutMs, async () => {
        for (const key of objectsOf(await minio.keys(), name, 'data'))
          if (original.equals(await minio.read(key))) return true;
        // Another file has replaced it.
        return machinesOf(context).every((one) => !existsSync(partPath(one, name, 'index')));
      });
      return {
        detail: `${parts.join(', ')}; ${holder.name} had the only other copy; the scrub found ${found}`,
        struck: found + noticed().length > 0,
      };
    },
  };
}

async function damageNewObject(context: Context, holder: Machine, how: Corruption | 'delete') {
  const { cluster, random, followers } = context;
  const minio = cluster.minio!;
  const others = machinesOf(context).filter((machine) => machine !== holder);
  // The holder may have verified these already.
  const known = new Set(await minio.keys());
  const chosen = await setUp(async () => {
    const keys = (await minio.keys()).filter((key) => !known.has(key));
    for (const name of commonFiles([holder], 'data')) {
      const [key] = objectsOf(keys, name, 'data');
      const isUploaded = (one: Machine): boolean =>
        existsSync(partPath(one, name, 'index')) && !existsSync(partPath(one, name, 'data'));
      const original = key && others.every(isUploaded) && readPart(holder, name, 'data');
      const spread = original && spreadDamage(blocksOf(original), 2, random);
      if (spread) return { name, key, original, inObject: spread[0]![0]!, inCopy: spread[1]![0]! };
    }
    return false;
  });
  if (chosen === null) return null;
  const { name, key, original, inObject, inCopy } = chosen;
  // A pair stores no message without its slave.
  if (followers.length > 1 && random.withProbability(0.5)) {
    await holder.kill();
    holder.clearJournals();
  }
  const noticed = watchForDamage(context);
  const parts = [];
  if (how === 'delete') {
    await minio.remove(key);
    parts.push(`${posix.basename(key)}: deleted`);
  } else {
    const bytes = Buffer.from(original);
    parts.push(`${posix.basename(key)}: ${corrupt(bytes, inObject, random, how).text}`);
    await minio.write(key, bytes);
    const place: Place = { machine: holder, path: partPath(holder, name, 'data'), ...inCopy };
    if (random.withProbability(0.5))
      parts.push(...damageAll([place], random).map(({ text }) => text));
  }
  await context.hold();
  return { name, original, parts, noticed };
}

/**
 * Keeps a follower down until the leader has deleted the entries that it needs, and starts it.
 * @returns whether it has installed a snapshot since; null if the leader kept its log
 */
async function startBehindLog({ leader, followers }: Context): Promise<(() => boolean) | null> {
  const [follower] = followers;
  await follower.kill();
  const { end } = positionsOf(logOf(follower));
  if ((await setUp(() => positionsOf(logOf(leader)).from > end)) === null) return null;
  const logged = follower.watchLog();
  await follower.start();
  return () => logged().includes(INSTALLED);
}

/** A slave that lacks confirmed messages must refuse. @returns the reason; null after a promotion */
async function tryToPromote({ cluster, env }: Context): Promise<string | null> {
  let refusedAtMs = Infinity;
  const { refusal } = await until('a promotion or its refusal', env.timeoutMs, async () => {
    try {
      await cluster.promote!();
      return { refusal: null };
    } catch (error) {
      if (!isMqError(error) || error.code !== 'PRECONDITION_FAILED') throw error;
      refusedAtMs = Math.min(refusedAtMs, nowMs());
      return nowMs() > refusedAtMs + REFUSAL_MS && { refusal: error.message };
    }
  });
  return refusal;
}

function promotionFault(what: string, awaitsInstall: boolean): FaultKind<Machine> {
  return {
    what,
    needs: ['files', 'minio', 'pair'],
    async inject(context) {
      const { leader, followers, random } = context;
      const [slave] = followers;
      const hasInstalled = await startBehindLog(context);
      if (hasInstalled === null) return { detail: 'the master kept its log', struck: false };
      const filesBefore = new Set(commonFiles([slave], 'index'));
      const hasBegun = (): boolean =>
        commonFiles([slave], 'index').some((name) => !filesBefore.has(name));
      const isReached = await setUp(() => hasInstalled() || (!awaitsInstall && hasBegun()));
      if (isReached === null) return { detail: 'the slave installed no snapshot', struck: false };
      if (awaitsInstall) await sleep(random.pick([0, 200, 2_000]));
      await leader.kill();
      const when = `${hasInstalled() ? 'after' : 'during'} its snapshot install`;
      const refusal = await tryToPromote(context);
      const result = refusal === null ? 'was promoted' : `refused the promotion (${refusal})`;
      return { detail: `${when}, ${slave.name} ${result}` };
    },
  };
}

export const archiveFaults: FaultKinds<Machine> = {
  'damage-blocks': archiveFault(
    'damage different blocks of one archive file on all brokers; requires --minio, like all of this family',
    [BLOCKS],
  ),
  'damage-indexes': archiveFault('damage every copy of the index part of an archive file', [
    INDEXES,
  ]),
  'damage-snapshot': archiveFault('damage all state stores, and the snapshot of one follower', [
    STATE,
    SNAPSHOT,
  ]),
  'delete-state': {
    what: 'kill -9 all brokers and delete their state stores',
    needs: ['files', 'minio'],
    async inject(context) {
      const machines = machinesOf(context);
      await waitBetweenRebuilds(context, async () => {
        await scrubUntilIntact(context);
        await Promise.all(machines.map((machine) => machine.kill()));
        for (const machine of machines) {
          machine.clearJournals();
          rmSync(join(machine.dataDirectory, 'state'), { recursive: true });
        }
        await context.recover();
      });
      return { detail: machines.map(({ name }) => name).join(', ') };
    },
  },
  'flip-object': objectFault('flip a bit in an object of which one broker has a copy', 'flip'),
  'zero-object': objectFault('zero a sector of such an object', 'zero'),
  'delete-object': objectFault('delete such an object', 'delete'),
  'lead-installed': {
    what: 'let a follower install a snapshot, offer it the leadership, and kill -9 the old leader',
    needs: ['files', 'minio', 'transfer'],
    async inject(context) {
      const { leader, followers, cluster } = context;
      const hasInstalled = await startBehindLog(context);
      if (hasInstalled === null || (await setUp(hasInstalled)) === null)
        return { detail: 'the follower installed no snapshot', struck: false };
      const result = await cluster.transfer!(followers[0]).then(
        () => 'took',
        () => 'did not take',
      );
      await leader.kill();
      await context.hold();
      return { detail: `${followers[0].name} ${result} over from ${leader.name}` };
    },
  },
  'promote-fetching': promotionFault(
    'with --pair: kill -9 the master while its slave catches up from the archive, and try a promotion',
    false,
  ),
  'promote-installed': promotionFault('the same after the slave has installed a snapshot', true),
};

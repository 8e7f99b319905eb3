/* Bundles `main.ts` with the sources of the commands, optionally with an injected bug, and runs it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { CHECKOUT } from '../../checkout.js';
import { type CommandResult, runNode } from '../../harness/index.js';

const TIMEOUT_MS = 3_600_000;
const LIVE = 'cli/src/migrate/live';

/** Undoes one rule. `text` is replaced in a file below `packages/`, and a seed must then violate `invariant`. */
export interface Mutation {
  readonly file: string;
  readonly text: string;
  readonly replacement: string;
  readonly invariant: string;
}

const mutation = (
  invariant: string,
  file: string,
  text: string,
  replacement: string,
): Mutation => ({
  invariant,
  file,
  text,
  replacement,
});

export const MUTATIONS: Readonly<Record<string, Mutation>> = {
  'evidence: only the declared delay levels count': mutation(
    'safe',
    'cli/src/migrate/unfinished.ts',
    'queueId < known + REMOVED_LEVELS_MAX',
    'queueId < queuesOf(allTopics.get(LEVELS_TOPIC))',
  ),
  'evidence: only the declared queues count': mutation(
    'safe',
    `${LIVE}/holdings.ts`,
    'consumers.allQueues(',
    'consumers.queues(',
  ),
  'evidence: a write does not count': mutation(
    'safe',
    `${LIVE}/steps/drain.ts`,
    "return 'written';",
    "return 'drained';",
  ),
  'invariant: a change is not checked': mutation(
    'readable',
    `${LIVE}/steps/invariant.ts`,
    'if (closed.length === 0) return null;',
    'return null;',
  ),
  'invariant: a NameServer may be left out': mutation(
    'way back',
    `${LIVE}/plan.ts`,
    'if (responds) found.push(',
    'if (responds) void (',
  ),
  'invariant: read-only queues register before the old brokers': mutation(
    'writable',
    'broker/src/cluster/nameservers/rocketmq-link.ts',
    'waits ? null : memberOf(topic)',
    'memberOf(topic)',
  ),
  'invariant: a lease is not renewed before a change': mutation(
    'lease',
    `${LIVE}/lease.ts`,
    '>= VALID_MS)',
    '>= Infinity)',
  ),
  'invariant: status does not check it': mutation(
    'status',
    `${LIVE}/status.ts`,
    'problems: problems.sort(),',
    'problems: [],',
  ),
  'effect: producers are not checked': mutation(
    'verified',
    `${LIVE}/producers.ts`,
    'if (unseen.length === 0) return [];',
    'return [];',
  ),
  'effect: sends may stop': mutation(
    'verified',
    `${LIVE}/steps/topic.ts`,
    'const hasSends = steady === null ||',
    'const hasSends = true ||',
  ),
  'way back: a pause does not run out': mutation(
    'writable',
    'protocol/src/model/migration.ts',
    'if (!isPaused(phase) ||',
    'if (true ||',
  ),
  'way back: a rollback needs all NameServers': mutation(
    'way back',
    `${LIVE}/steps/invariant.ts`,
    '(closesOld && !before.hasAllNameservers)',
    '!before.hasAllNameservers',
  ),
  'way back: a restore leaves the brokers read-only': mutation(
    'way back',
    `${LIVE}/restore.ts`,
    'brokers: union(...reopened)',
    'brokers: []',
  ),
};

/** @returns the output of `main.ts` */
export async function runSeeds(
  first: number,
  count: number,
  mutationName?: string,
): Promise<CommandResult> {
  const name = `${first}-${count}-${mutationName?.replace(/\W+/g, '-') ?? 'correct'}`;
  const outfile = join(CHECKOUT, '.build', 'bundles', 'migration-seeds', `${name}.js`);
  await build({
    entryPoints: [join(CHECKOUT, 'test', 'sim', 'migration', 'main.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    conditions: ['source'],
    logLevel: 'error',
    external: ['rocksdb-native', '@node-rs/crc32', 'lz4-napi', './aws-client.js'],
    plugins: mutationName === undefined ? [] : [mutating(MUTATIONS[mutationName]!)],
  });
  return runNode([outfile, String(first), String(count)], TIMEOUT_MS);
}

export function mutatedSource({ file, text, replacement }: Mutation): string {
  const parts = readFileSync(join(CHECKOUT, 'packages', file), 'utf8').split(text);
  if (parts.length !== 2) throw new Error(`${file} has "${text}" ${parts.length - 1} times`);
  return parts.join(replacement);
}

function mutating(one: Mutation): Plugin {
  return {
    name: 'mutation',
    setup: (bundler) =>
      bundler.onLoad({ filter: new RegExp(`/packages/${one.file}$`) }, () => ({
        contents: mutatedSource(one),
        loader: 'ts',
      })),
  };
}

import { setTimeout as pause } from 'node:timers/promises';
import { Migration } from '../migrate/migration.js';
import { UNREADABLE_STORES } from '../migrate/unfinished.js';
import {
  type Command,
  JSON_OPTION,
  type OptionTable,
  type ParsedOptions,
  UsageError,
} from '../command.js';
import { sideOf, TWO_CLUSTER_OPTIONS } from '../connection.js';

const ROUND_PAUSE_MS = 1_000;
const OBSTACLES_SHOWN = 4;
const STORES = Object.keys(UNREADABLE_STORES);

/** The flag that {@link drainedStores} reads. */
export const DRAINED_OPTION: OptionTable = {
  drained: {
    value: 'STORE',
    doc: `a RocksDB store of the old brokers that you have emptied: ${STORES.join(', ')}`,
    multiple: true,
  },
};

/** @throws UsageError for an unknown store */
export function drainedStores(options: ParsedOptions): readonly string[] {
  const drained = options.list('drained');
  const unknown = drained.find((store) => !STORES.includes(store));
  if (unknown === undefined) return drained;
  throw new UsageError(`--drained must be one of ${STORES.join(', ')}, not "${unknown}"`);
}

interface Progress {
  readonly copied: number;
  readonly lag: number;
  readonly obstacles: readonly string[];
  readonly safe: boolean;
  /** The number of messages that the last verification compared; null before a quiet period. */
  readonly verified: number | null;
  readonly except: readonly string[];
  readonly notCopied: readonly string[];
}

/** `raftmq migrate copy`. */
export const migrateCopyCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'ADDRESSES', doc: 'NameServers of Apache RocketMQ, host:port;host:port' },
    to: {
      value: 'ADDRESSES',
      doc: 'NameServers of RaftMQ; the broker names of both clusters must match',
    },
    except: {
      value: 'NAME',
      doc: 'a topic or consumer group to skip, or broker:NAME for a broker group',
      multiple: true,
    },
    'accept-gap': {
      value: 'TOPIC',
      doc: 'a topic that may lack messages which the old cluster deleted before they were copied',
      multiple: true,
    },
    ...DRAINED_OPTION,
    'quiet-period': {
      value: 'DURATION',
      doc: 'verify the copy after this long without sends or consumption',
      default: '30s',
    },
    'until-safe': { doc: 'exit with code 0 once it is safe to switch' },
    ...TWO_CLUSTER_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Reports when it is safe to switch clients to RaftMQ: nothing is left to copy, and all messages were read from both clusters and found equal. The old cluster is only read. The command keeps no local state and resumes after a restart. Run only one instance at a time.',
  ],
  endsBySignal: true,
  run: async ({ options, output, signal, variables }) => {
    const quietMs = options.durationMs('quiet-period', 1_000, 3_600_000);
    const ends = options.flag('until-safe');
    const except = options.list('except');
    const drained = drainedStores(options);
    const from = sideOf({ options, variables }, 'from', 'namesrv');
    const to = sideOf({ options, variables }, 'to', 'namesrv');
    const migration = new Migration({
      from: from.namesrv.split(';'),
      to: to.namesrv.split(';'),
      security: { from, to },
      except,
      drained,
      acceptGaps: options.list('accept-gap'),
    });
    signal.addEventListener('abort', () => migration.close());
    const reported = new Set<string>();
    try {
      let verification: Awaited<ReturnType<Migration['verify']>> | null = null;
      for (let lastLine = '', copied = 0, quietAtMs = performance.now(); !signal.aborted;) {
        if (performance.now() - quietAtMs >= quietMs) {
          verification = await migration.verify((line) => output.note(line));
          quietAtMs = performance.now();
        }
        // This round also finds what has changed during the verification.
        const round = await migration.round();
        if (signal.aborted) break;
        for (const settings of round.notCopied) {
          if (!reported.has(settings)) output.note(`not copied: ${settings}`);
          reported.add(settings);
        }
        copied += round.copied;
        if (round.copied + round.lag + round.offsets + round.obstacles.size > 0) {
          quietAtMs = performance.now();
          verification = null;
        }
        const progress = {
          copied,
          lag: round.lag,
          obstacles: [...round.obstacles, ...(verification?.obstacles ?? [])].sort(),
          safe: verification?.obstacles.size === 0,
          verified: verification?.compared ?? null,
          except,
          notCopied: [...round.notCopied].sort(),
        };
        const line = options.flag('json') ? JSON.stringify(progress) : describe(progress, quietMs);
        if (line !== lastLine) output.data((lastLine = line));
        if (ends && progress.safe) return 0;
        if (round.lag === 0 || round.copied === 0)
          await pause(ROUND_PAUSE_MS, undefined, { signal }).catch(() => undefined);
      }
      return ends ? 1 : 0;
    } finally {
      migration.close();
    }
  },
};

function describe(progress: Progress, quietMs: number): string {
  const { copied, lag, obstacles, safe, verified, except } = progress;
  const head = `copied ${copied}, lag ${lag}`;
  const left = except.length > 0 ? `; left behind: ${except.join(', ')}` : '';
  if (safe)
    return `${head}, verified ${verified}; safe to switch, as long as no producer sends to the old cluster${left}`;
  if (obstacles.length === 0)
    return `${head}; waiting until nothing is sent or consumed for ${quietMs / 1_000} s`;
  const more = obstacles.length - OBSTACLES_SHOWN;
  return `${head}; not safe: ${obstacles.slice(0, OBSTACLES_SHOWN).join('; ')}${more > 0 ? `; and ${more} more (--json)` : ''}`;
}

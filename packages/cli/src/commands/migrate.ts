import { setTimeout as pause } from 'node:timers/promises';
import { Migration } from '../migrate/migration.js';
import { type Command, JSON_OPTION } from '../command.js';

const ROUND_PAUSE_MS = 1_000;
const OBSTACLES_SHOWN = 4;

interface Progress {
  readonly copied: number;
  readonly lag: number;
  readonly obstacles: readonly string[];
  readonly safe: boolean;
}

/** `raftmq migrate`. */
export const migrateCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'ADDRESSES', doc: 'NameServers of Apache RocketMQ, host:port;host:port' },
    to: {
      value: 'ADDRESSES',
      doc: 'NameServers of RaftMQ; the broker names of both clusters must match',
    },
    except: { value: 'NAME', doc: 'a topic or consumer group to skip', multiple: true },
    'quiet-period': {
      value: 'DURATION',
      doc: 'switching is safe after this long without sends or consumption',
      default: '30s',
    },
    'until-safe': { doc: 'exit with code 0 once it is safe to switch' },
    ...JSON_OPTION,
  },
  notes: [
    'Reports when it is safe to switch clients to RaftMQ. The old cluster is only read. The command keeps no local state and resumes after a restart. Run only one instance at a time.',
  ],
  endsBySignal: true,
  run: async ({ options, output, signal }) => {
    const quietMs = options.durationMs('quiet-period', 1_000, 3_600_000);
    const ends = options.flag('until-safe');
    const migration = new Migration({
      from: options.required('from').split(';'),
      to: options.required('to').split(';'),
      except: options.list('except'),
    });
    signal.addEventListener('abort', () => migration.close());
    try {
      for (let lastLine = '', copied = 0, busyAtMs = performance.now(); !signal.aborted;) {
        const beganAtMs = performance.now();
        const round = await migration.round();
        if (signal.aborted) break;
        copied += round.copied;
        if (round.copied + round.lag + round.offsets + round.obstacles.size > 0)
          busyAtMs = performance.now();
        const progress = {
          copied,
          lag: round.lag,
          obstacles: [...round.obstacles].sort(),
          safe: beganAtMs - busyAtMs >= quietMs,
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

function describe({ copied, lag, obstacles, safe }: Progress, quietMs: number): string {
  const head = `copied ${copied}, lag ${lag}`;
  if (safe) return `${head}; safe to switch, as long as no producer sends to the old cluster`;
  if (obstacles.length === 0)
    return `${head}; waiting until nothing is sent or consumed for ${quietMs / 1_000} s`;
  const more = obstacles.length - OBSTACLES_SHOWN;
  return `${head}; not safe: ${obstacles.slice(0, OBSTACLES_SHOWN).join('; ')}${more > 0 ? `; and ${more} more (--json)` : ''}`;
}

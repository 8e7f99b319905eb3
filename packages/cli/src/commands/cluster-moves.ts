import { setTimeout as pause } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import {
  type MoveProgress,
  type Remainder,
  type RemainderKind,
  remainderKinds,
  type BrokerGroupState,
} from '@raftmq/protocol';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  tellChange,
  UsageError,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';

const MOVING_PAUSE_MS = 200;
const WAITING_PAUSE_MS = 1_000;
const REMAINS_SHOWN = 5;
const SECONDS_MAX = 10_000_000;
/** Failures of a change of leader, or of a broker group that is away. */
const PASSING: ReadonlySet<string> = new Set([
  'HA_NOT_AVAILABLE',
  'REQUEST_TIMEOUT',
  'TOO_MANY_REQUESTS',
]);

const MOVE_OPTIONS: OptionTable = {
  timeout: { value: 'SECONDS', doc: 'give up waiting; without it never' },
  ...ADMIN_OPTIONS,
  ...JSON_OPTION,
};

/** `raftmq cluster join`. */
export const clusterJoinCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: MOVE_OPTIONS,
  notes: [
    'Of other topics it has queues from its start on. Order is kept: what waits in the old place is consumed first.',
    'It also calls back a broker group that retires. When it was interrupted, say it again.',
  ],
  run: async (context) => {
    const name = context.positionals[0]!;
    await follow(context, 'active', []);
    tellChange(context, `broker group ${name} has joined, and takes its share of the messages`, {
      name,
    });
    return 0;
  },
};

/** `raftmq cluster decommission`. */
export const clusterDecommissionCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: {
    abandon: {
      value: 'KIND',
      doc: `do not wait for these, which are lost then: ${remainderKinds.join(', ')}`,
      multiple: true,
    },
    linger: {
      value: 'SECONDS',
      doc: 'at the end, wait for clients to ask for new routes, which SDKs do every 30 s',
      default: '35',
    },
    ...MOVE_OPTIONS,
  },
  notes: [
    'When it ends with 0, the replicas may be stopped. When it was interrupted, say it again, or undo it with "cluster join".',
  ],
  run: async (context) => {
    const { positionals, options, output, signal } = context;
    const name = positionals[0]!;
    const lingerSeconds = options.integer('linger', 0, 3_600);
    await follow(context, 'left', options.list('abandon').map(kindOf));
    if (lingerSeconds > 0)
      output.note(`${name}: in no route any more; ${lingerSeconds} s for clients to hear of it`);
    await pause(lingerSeconds * 1_000, undefined, { signal });
    tellChange(context, `broker group ${name} has left the cluster; its replicas may be stopped`, {
      name,
    });
    return 0;
  },
};

function kindOf(word: string): RemainderKind {
  const kind = remainderKinds.find((one) => one === word);
  if (kind !== undefined) return kind;
  throw new UsageError(`--abandon is "${word}"; it must be one of ${remainderKinds.join(', ')}`);
}

/** Takes steps until all broker groups know that the goal is reached, and says what changes meanwhile. */
function follow(
  { positionals, options, output, signal }: CommandContext,
  goal: BrokerGroupState,
  abandon: readonly RemainderKind[],
): Promise<void> {
  const name = positionals[0]!;
  const seconds = options.has('timeout') ? options.integer('timeout', 1, SECONDS_MAX) : Infinity;
  const untilMs = performance.now() + seconds * 1_000;
  return withAdmin(options, async (admin) => {
    // A wrong address is not waited for.
    await admin.brokerGroups.list();
    for (let said = ''; ;) {
      let state: string;
      let pauseMs = WAITING_PAUSE_MS;
      try {
        const progress = await (goal === 'active'
          ? admin.brokerGroups.join(name)
          : admin.brokerGroups.decommission(name, { abandon }));
        const isMoving = progress.topicsMoving + progress.awaited.length > 0;
        if (!isMoving && progress.brokerGroupState === goal) return;
        if (isMoving) pauseMs = MOVING_PAUSE_MS;
        state = describe(progress);
      } catch (error) {
        if (!isMqError(error) || !PASSING.has(error.code)) throw error;
        state = `waiting: ${error.message}`;
      }
      if (state !== said) output.note(`${name}: ${(said = state)}`);
      if (performance.now() >= untilMs)
        throw new MqError(
          'PRECONDITION_FAILED',
          `${name} is not done after ${seconds} s; the same command goes on from here`,
        );
      await pause(pauseMs, undefined, { signal });
    }
  });
}

function describe({ topicsMoving, awaited, remains }: MoveProgress): string {
  const more = remains.length > REMAINS_SHOWN ? '; and more' : '';
  if (remains.length > 0)
    return `is in no route for sends, and waits for ${remains.slice(0, REMAINS_SHOWN).map(remainderText).join('; ')}${more}`;
  const parts = [
    ...(topicsMoving > 0 ? [`topics to move: ${topicsMoving}`] : []),
    ...(awaited.length > 0 ? [`to be confirmed by ${awaited.join(', ')}`] : []),
  ];
  return parts.join('; ');
}

function remainderText({ kind, topic, group, count }: Remainder): string {
  const texts: Record<RemainderKind, string> = {
    backlog: `messages of ${topic} to be consumed by ${group}`,
    delayed: 'delayed messages to be due',
    transactions: 'transactions to be decided',
    'lite-topics': `lite topics of ${topic} to be read to their end`,
    'dead-letters': `dead letters in ${topic} ("raftmq dlq resend", or --abandon ${kind})`,
    unread: `messages of ${topic}, which nobody reads (--abandon ${kind})`,
    'old-routes': 's for classic producers to ask for new routes; until then it takes their sends',
  };
  return `${count} ${texts[kind]}`;
}

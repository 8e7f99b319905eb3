import { setTimeout as pause } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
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
  printChange,
  UsageError,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted } from '../output.js';

/** Longer than the 30 s after which SDKs refresh their routes. */
export const LINGER_SECONDS = 35;
const MOVING_PAUSE_MS = 200;
const WAITING_PAUSE_MS = 1_000;
const REMAINS_SHOWN = 5;
const SECONDS_MAX = 10_000_000;
/** Transient errors, caused by a leader change or an unavailable broker group. */
const TRANSIENT: ReadonlySet<string> = new Set([
  'HA_NOT_AVAILABLE',
  'REQUEST_TIMEOUT',
  'TOO_MANY_REQUESTS',
]);

const MOVE_OPTIONS: OptionTable = {
  timeout: { value: 'SECONDS', doc: 'stop waiting after this long; by default, wait indefinitely' },
  ...ADMIN_OPTIONS,
  ...JSON_OPTION,
};

/** `raftmq cluster join`. */
export const clusterJoinCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: MOVE_OPTIONS,
  notes: [
    'The broker group must be running. It has queues of unordered topics as soon as it starts. Message order is preserved: the backlog on the previous broker group is consumed first.',
    'This command also cancels a decommission. If it is interrupted, run it again.',
  ],
  run: async (context) => {
    const name = context.positionals[0]!;
    await follow(context, 'active', []);
    printChange(context, `broker group ${name} has joined and receives its part of the messages`, {
      name,
    });
    return 0;
  },
};

/** `raftmq cluster drain`. */
export const clusterDrainCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'Producers use the other broker groups after their next route refresh, which is within 30 s by default. Consumers continue. The drain survives restarts, and lasts until "raftmq cluster resume".',
    'FIFO and LITE topics stay writable, to keep the order of their messages. To move those too, use "raftmq cluster decommission".',
  ],
  run: async (context) => {
    const name = context.positionals[0]!;
    const named = (topics: readonly string[]): string =>
      `${counted(topics.length, 'topic')} (${topics.slice(0, REMAINS_SHOWN).join(', ')}${topics.length > REMAINS_SHOWN ? ', ...' : ''})`;
    const result = await withAdmin(context.options, async ({ brokerGroups }) => {
      const { unwritableTopics } = await brokerGroups.drain(name, { dryRun: true });
      if (unwritableTopics.length > 0)
        await confirm(context, `drain broker group ${name}`, () => [
          `the last writable queues of ${named(unwritableTopics)}: sends fail until you resume`,
        ]);
      return brokerGroups.drain(name);
    });
    if (result.orderedTopics.length > 0)
      context.output.note(
        `${name} still gets the ordered messages of ${named(result.orderedTopics)}`,
      );
    const text = `broker group ${name} is drained; producers leave it within 30 s. To undo this, run "raftmq cluster resume ${name}"`;
    printChange(context, text, { name, ...result });
    return 0;
  },
};

function stepText(stepMs: number): string {
  return `${stepMs < 0 ? 'back' : 'forward'} by ${Math.round(Math.abs(stepMs) / 1_000)} s`;
}

/** `raftmq cluster correct-clock`. */
export const clusterCorrectClockCommand: Command = {
  positionals: [],
  options: { ...ADMIN_OPTIONS, ...YES_OPTION, ...JSON_OPTION },
  notes: [
    'Run it after you have corrected the clocks of the machines. Clients keep running, and delays, leases and retention keep their length.',
    "It changes only the broker groups whose time is wrong. Each leader's clock must be within a minute of this machine's.",
  ],
  run: async (context) => {
    const brokerGroups = await withAdmin(context.options, async (admin) => {
      const planned = await admin.brokerGroups.correctClocks({ dryRun: true });
      const wrong = planned.filter(({ stepMs }) => stepMs !== 0);
      if (wrong.length === 0) return planned;
      for (const { name, stepMs } of context.options.flag('yes') ? [] : wrong)
        context.output.note(`the time of ${name} would move ${stepText(stepMs)}`);
      await confirm(context, `set the time to ${new Date().toISOString()}`, () =>
        wrong
          .filter(({ stepMs }) => stepMs < 0)
          .map(
            ({ name }) =>
              `the later store times in ${name}: those messages permanently get this time`,
          ),
      );
      return admin.brokerGroups.correctClocks();
    });
    const lines = brokerGroups.map(
      ({ name, stepMs }) =>
        `the time of ${name} ${stepMs === 0 ? 'is right' : `has moved ${stepText(stepMs)}`}`,
    );
    printChange(context, lines.join('\n'), { brokerGroups });
    return 0;
  },
};

/** `raftmq cluster resume`. */
export const clusterResumeCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: async (context) => {
    const name = context.positionals[0]!;
    await withAdmin(context.options, (admin) => admin.brokerGroups.resume(name));
    printChange(context, `broker group ${name} is not drained; producers use it within 30 s`, {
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
      doc: `discard these instead of waiting for them: ${remainderKinds.join(', ')}`,
      choices: remainderKinds,
      multiple: true,
    },
    linger: {
      value: 'SECONDS',
      doc: 'final wait for clients to refresh their routes, which SDKs do every 30 s',
      default: String(LINGER_SECONDS),
    },
    ...YES_OPTION,
    ...MOVE_OPTIONS,
  },
  notes: [
    'New messages go to the other broker groups while consumers drain this one. After exit code 0, you can stop its replicas. If the command is interrupted, run it again, or cancel with "raftmq cluster join".',
  ],
  run: async (context) => {
    const { positionals, options, output, signal } = context;
    const name = positionals[0]!;
    const lingerSeconds = options.integer('linger', 0, 3_600);
    const abandon = options.list('abandon').map(kindOf);
    if (abandon.length > 0)
      await confirm(context, `decommission ${name} with --abandon`, async () => {
        const { remains } = await withAdmin(options, (admin) =>
          admin.brokerGroups.decommission(name, { abandon, dryRun: true }),
        );
        return [
          ...remains.map(lossText),
          `whatever else is on it by then of: ${abandon.join(', ')}`,
        ];
      });
    await follow(context, 'left', abandon);
    if (lingerSeconds > 0)
      output.note(
        `${name}: removed from all routes; waiting ${lingerSeconds} s for clients to refresh`,
      );
    await pause(lingerSeconds * 1_000, undefined, { signal });
    printChange(context, `broker group ${name} has left the cluster; its replicas may be stopped`, {
      name,
    });
    return 0;
  },
};

/** Parses a value of `--abandon`. */
export function kindOf(word: string): RemainderKind {
  const kind = remainderKinds.find((one) => one === word);
  if (kind !== undefined) return kind;
  throw new UsageError(`--abandon is "${word}"; it must be one of ${remainderKinds.join(', ')}`);
}

function follow(
  context: CommandContext,
  goal: BrokerGroupState,
  abandon: readonly RemainderKind[],
): Promise<void> {
  const { positionals, options } = context;
  const seconds = options.has('timeout') ? options.integer('timeout', 1, SECONDS_MAX) : Infinity;
  return withAdmin(options, (admin) =>
    moveBrokerGroup(admin, context, { name: positionals[0]!, goal, abandon, seconds }),
  );
}

interface Move {
  readonly name: string;
  readonly goal: BrokerGroupState;
  readonly abandon?: readonly RemainderKind[];
  /** How long to wait. */
  readonly seconds: number;
}

/** Advances the reassignment until all broker groups confirm `goal`, and prints the progress. */
export async function moveBrokerGroup(
  admin: AdminClient,
  { output, signal }: CommandContext,
  { name, goal, abandon, seconds }: Move,
): Promise<void> {
  const untilMs = performance.now() + seconds * 1_000;
  // Fail at once if the address is wrong.
  await admin.brokerGroups.list({ bestEffort: true });
  for (let printed = ''; ;) {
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
      if (!isMqError(error) || !TRANSIENT.has(error.code)) throw error;
      state = `waiting: ${error.message}`;
    }
    if (state !== printed) output.note(`${name}: ${(printed = state)}`);
    if (performance.now() >= untilMs)
      throw new MqError(
        'PRECONDITION_FAILED',
        `${name} is not done after ${seconds} s; run the command again to resume`,
      );
    await pause(pauseMs, undefined, { signal });
  }
}

function describe({ topicsMoving, awaited, remains }: MoveProgress): string {
  const more = remains.length > REMAINS_SHOWN ? '; and more' : '';
  if (remains.length > 0)
    return `removed from the send routes; waits for ${remains.slice(0, REMAINS_SHOWN).map(remainderText).join('; ')}${more}`;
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
    unread: `messages of ${topic}, which has no consumer group (--abandon ${kind})`,
    'old-routes':
      's for remoting producers to refresh their routes; it accepts their sends until then',
  };
  return `${count} ${texts[kind]}`;
}

function lossText({ kind, topic, group, count }: Remainder): string {
  const texts: Record<RemainderKind, string> = {
    backlog: `${counted(count, 'message')} of ${topic} that consumer group ${group} has not consumed`,
    delayed: counted(count, 'delayed message'),
    transactions: counted(count, 'open transaction'),
    'lite-topics': `the unread messages in ${counted(count, 'lite topic')} of ${topic}`,
    'dead-letters': `${counted(count, 'dead letter')} in ${topic}`,
    unread: `${counted(count, 'message')} of ${topic}, which has no consumer group`,
    'old-routes': 'the sends of remoting producers that have not refreshed their routes',
  };
  return texts[kind];
}

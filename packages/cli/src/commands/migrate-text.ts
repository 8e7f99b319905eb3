/* The output of the commands in `migrate.ts`. */
import { formatDuration } from '@raftmq/base';
import { type MigrationOrder } from '@raftmq/protocol';
import { type Finish } from '../migrate/live/finish.js';
import { type MoveOptions, rebalancedMs, staleRouteMs } from '../migrate/live/move.js';
import { type Plan } from '../migrate/live/plan.js';
import { type Status, type TopicStatus } from '../migrate/live/status.js';
import { table } from '../output.js';

const NAMES_SHOWN = 5;
const WAITS_SHOWN = 8;

/** A list of names that fits into a line. */
export function someOf(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN;
  return names.slice(0, NAMES_SHOWN).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

function section(title: string, items: readonly string[]): string[] {
  return items.length === 0 ? [] : ['', `${title}:`, ...items.map((item) => `  - ${item}`)];
}

function nameserverLine(nameservers: Plan['nameservers']): string {
  return `NameServers: ${nameservers.map(({ address, kind }) => `${address} (${kind})`).join(', ')}`;
}

export function planText({
  nameservers,
  oldBrokers,
  topics,
  groups,
  obstacles,
  notes,
}: Plan): string[] {
  const kindOf = ({ members, isBroadcasting, isOrderly }: Plan['groups'][number]): string => {
    if (isOrderly) return isBroadcasting ? 'broadcasting, orderly' : 'orderly';
    if (members === 0) return 'stopped, or behind a proxy';
    return isBroadcasting ? 'broadcasting' : 'clustering';
  };
  const broadcasting = groups.flatMap(({ name, isBroadcasting }) => (isBroadcasting ? name : []));
  const warning = `keep all members of ${someOf(broadcasting)} running during a switch: a broadcasting consumer starts at the end of a queue that it does not know`;
  return [
    nameserverLine(nameservers),
    `Old brokers: ${oldBrokers.join(', ') || 'none'}`,
    '',
    ...table(
      ['TOPIC', 'TYPE', 'NEW QUEUES', 'ORDER', 'CONSUMER GROUPS'],
      topics.map((one) => [
        one.name,
        one.type,
        one.newQueues,
        one.order,
        someOf(one.groups) || '-',
      ]),
    ),
    '',
    ...table(
      ['CONSUMER GROUP', 'MEMBERS', 'KIND', 'CLIENTS'],
      groups.map((one) => [one.name, one.members, kindOf(one), one.clients.join(', ') || '-']),
    ),
    ...section('Notes', broadcasting.length > 0 ? [...notes, warning] : notes),
    ...section('Obstacles', obstacles),
    ...(obstacles.length > 0 ? [] : ['', 'There is no obstacle to "raftmq migrate join".']),
  ];
}

export function statusText(status: Status): string[] {
  const { nameservers, topics, pending, drainedBrokers, except, problems, notes } = status;
  const row = (topic: TopicStatus): (string | number)[] => {
    const { name, phase, sendsGoTo, backlogs, delayedCount, lastDueAtMs } = topic;
    const count = backlogs.reduce((total, one) => total + (one.count ?? 0), 0);
    return [
      name,
      phase ?? '-',
      sendsGoTo.join(', ') || 'nowhere',
      backlogs.some((one) => one.count === null) ? `~${count}` : count,
      delayedCount,
      lastDueAtMs === null ? '-' : new Date(lastDueAtMs).toISOString().replace(/\.\d+/, ''),
    ];
  };
  const held = topics.flatMap(({ name, phase, heldGroups }) =>
    phase !== 'switching' || heldGroups.length === 0
      ? []
      : `RaftMQ holds the messages of ${name} back from ${someOf(heldGroups)}`,
  );
  return [
    nameserverLine(nameservers),
    ...(drainedBrokers.length > 0 ? [`Drained brokers: ${drainedBrokers.join(', ')}`] : []),
    ...(except.length > 0 ? [`Left behind: ${except.join(', ')}`] : []),
    '',
    ...table(
      ['TOPIC', 'PHASE', 'SENDS GO TO', 'OLD BACKLOG', 'OLD DELAYED', 'LAST DUE'],
      topics.map(row),
    ),
    ...section('Not in a queue yet', pending),
    ...section('Notes', [...notes, ...held]),
    ...section('Problems', problems),
  ];
}

export function finishText({
  canStop,
  obstacles,
  toReplace,
  toConfigure,
  isComplete,
}: Finish): string[] {
  const again = 'Then run this command again.';
  const lines: string[] = [];
  if (canStop.length > 0)
    lines.push(
      `You can stop ${canStop.join(', ')}: slaves first, then masters. Consumed messages and dead letters stay there. ${again}`,
    );
  if (toReplace.length > 0 && obstacles.length === 0)
    lines.push(
      `No old broker is left. NameServers to replace, one at a time: ${toReplace.join(', ')}`,
      `Stop the one at ${toReplace[0]}, and run "raftmq namesrv" at that address, with the settings and secrets of your RaftMQ NameServers. The brokers register there within seconds. ${again}`,
    );
  if (toConfigure.length > 0)
    lines.push(
      `RaftMQ now serves all addresses. Add ${toConfigure.join(', ')} to namesrvAddr of every broker, and restart the brokers one at a time. ${again}`,
    );
  if (isComplete) lines.push('The migration is complete.');
  return [...lines, ...section('Not yet', obstacles).slice(lines.length === 0 ? 1 : 0)];
}

/** What a switch or a rollback changes in the old cluster, and what it costs. */
export function moveNotice(
  direction: MoveOptions['direction'],
  topics: readonly string[],
  orders: ReadonlyMap<string, MigrationOrder>,
  routeIntervalMs: number,
): string[] {
  const withOrder = (...wanted: MigrationOrder[]): string[] =>
    [...orders].flatMap(([topic, order]) => (wanted.includes(order) ? topic : []));
  const [ordered, keep, strict] = [
    withOrder('keep', 'strict'),
    withOrder('keep'),
    withOrder('strict'),
  ];
  const isSwitch = direction === 'switch';
  const staleMs = staleRouteMs(routeIntervalMs);
  const pauseMs = staleMs + (isSwitch ? 0 : rebalancedMs(routeIntervalMs));
  const change = isSwitch ? 'read-only' : 'writable again';
  return [
    topics.length > 0 &&
      `This changes the old cluster: ${someOf(topics)} will be ${change} at the old brokers.`,
    ordered.length > 0 &&
      `Order is kept for ${someOf(ordered)}. Consumers pause for up to ${formatDuration(pauseMs)}, and longer if ${isSwitch ? 'they have' : 'any of them has'} a backlog.`,
    keep.length > 0 &&
      `For ${someOf(keep)}, that holds only for keys that one producer process sends. For others, give --order strict.`,
    strict.length > 0 &&
      `Sends to ${someOf(strict)} will fail for up to ${formatDuration(staleMs)}.`,
  ].filter((line) => line !== false);
}

/** One line for each reason, with the topics that wait for it. */
export function waitLines(waits: ReadonlyMap<string, readonly string[]>): string[] {
  const byReason = new Map<string, { reason: string; topics: string[] }>();
  for (const [topic, reasons] of [...waits].sort(([a], [b]) => (a < b ? -1 : 1)))
    for (const reason of reasons) {
      const key = reason.replace(/\(.* left\)$/, '');
      if (!byReason.has(key)) byReason.set(key, { reason, topics: [] });
      byReason.get(key)!.topics.push(topic);
    }
  const lines = Array.from(
    byReason.values(),
    ({ reason, topics }) => `${someOf(topics)}: ${reason}`,
  );
  const more = lines.length - WAITS_SHOWN;
  return more > 0 ? [...lines.slice(0, WAITS_SHOWN), `and ${more} more waits`] : lines;
}

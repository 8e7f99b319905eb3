/* The output of the commands in `migrate.ts`. */
import { formatDuration } from '@raftmq/base';
import { isGroupTopic } from '@raftmq/protocol';
import { UNKNOWN_TOPIC } from '../migrate/live/delayed.js';
import { type Finish } from '../migrate/live/finish.js';
import { someOf } from '../migrate/live/operator.js';
import { type Plan } from '../migrate/live/plan.js';
import { type Status, type TopicStatus } from '../migrate/live/status.js';
import { table } from '../output.js';

/** A titled list after an empty line; nothing without items. */
export function section(title: string, items: readonly string[]): string[] {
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
  settings,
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
    ...section(
      'Settings that differ',
      settings.map(({ text }) => text),
    ),
    ...section('Notes', broadcasting.length > 0 ? [...notes, warning] : notes),
    ...section('Obstacles', obstacles),
    ...(obstacles.length > 0 ? [] : ['', 'There is no obstacle to "raftmq migrate join".']),
  ];
}

export function statusText(status: Status): string[] {
  const { nameservers, running, topics, pending, drainedBrokers, except, problems, notes } = status;
  const row = (topic: TopicStatus): (string | number)[] => {
    const { name, phase, sendsGoTo, backlogs, delayedCount, lastDueAtMs } = topic;
    const count = backlogs.reduce((total, one) => total + (one.count ?? 0), 0);
    return [
      name,
      phase ?? '-',
      sendsGoTo.join(', ') || (isApplicationTopic(name) ? 'nowhere' : '-'),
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
    ...(except.length > 0 ? [`Left behind or accepted: ${except.join(', ')}`] : []),
    ...(running === null ? [] : [`Running: ${running}`]),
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

function isApplicationTopic(name: string): boolean {
  return name !== UNKNOWN_TOPIC && !isGroupTopic(name);
}

export function finishText(
  { canStop, leftovers, obstacles, toReplace, toConfigure, isComplete }: Finish,
  quietMs: number,
): string[] {
  const again = 'Then run this command again.';
  const lines: string[] = [];
  if (canStop.length > 0)
    lines.push(
      `You can stop ${canStop.join(', ')}: slaves first, then masters. Every queue there is accounted for, and nothing was written for ${formatDuration(quietMs)}. ${again}`,
      ...section('Unconsumed messages that stay there', leftovers),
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
  if (isComplete)
    lines.push(
      'The migration is complete. To enforce TLS and access control, run "raftmq init secure".',
    );
  return [...lines, ...section('Not yet', obstacles).slice(lines.length === 0 ? 1 : 0)];
}

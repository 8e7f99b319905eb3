/* The life of a message, put together from the traces of all its stored copies. */
import type { ReactNode } from 'react';
import {
  AppLink,
  common,
  Count,
  DataTable,
  Empty,
  format,
  GroupLink,
  links,
  Mono,
  Status,
  Time,
  Timeline,
  Unknown,
  type Response,
  type TimelineItem,
} from '../ui/index.js';
import { t } from './texts.js';

export type Trace = Response<'GET /messages/:id/trace'>['traces'][number];
type Step = TimelineItem & { readonly atMs: number | null };

/** Splits the name of a retry or dead-letter topic. */
export function groupTopic(topic: string): { kind: 'RETRY' | 'DLQ'; group: string } | null {
  const match = /^%(RETRY|DLQ)%(.+)$/.exec(topic);
  return match && { kind: match[1] as 'RETRY' | 'DLQ', group: match[2]! };
}

/** Gets a copy of each transaction that is parked. */
const PARKED_TOPIC = 'TRANS_CHECK_MAX_TIME_TOPIC';

/** Whether a topic has copies that the broker made of messages from other topics. */
export const hasCopies = (topic: string): boolean =>
  topic === PARKED_TOPIC || groupTopic(topic) !== null;

function* stepsOfCopy(
  { message }: Trace,
  before: readonly Trace[],
  after: readonly Trace[],
): Iterable<Step> {
  const { state, topic, storeTimestamp: atMs, dueTimestamp: dueMs } = message;
  const owner = groupTopic(topic);
  const due = { time: format.time(dueMs) };
  if (topic === PARKED_TOPIC) {
    yield { atMs, tone: 'warn', icon: 'pause', title: t('parked') };
  } else if (owner?.kind === 'DLQ') {
    const reason = message.userProperties['DLQ_REASON'];
    const detail = (
      <>
        {reason && `${t('reason', { reason })} `}
        <AppLink link={links.deadLetters({ group: owner.group })}>{t('seeDeadLetters')}</AppLink>
      </>
    );
    yield { atMs, tone: 'bad', icon: 'deadLetter', title: t('DEAD_LETTERED', owner), detail };
  } else if (owner !== null) {
    const title = t(dueMs === null ? 'queuedAgain' : 'sentBack', owner);
    yield { atMs, tone: 'warn', icon: 'reset', title, detail: dueMs !== null && t('dueAt', due) };
  } else if (dueMs !== null) {
    yield { atMs, tone: 'info', icon: 'clock', title: t('storedDelayed'), detail: t('dueAt', due) };
    if (state === 'TIMER')
      yield { atMs: dueMs, icon: 'clock', title: t('willBeDue'), detail: format.relative(dueMs) };
    else if (!after.some((one) => one.message.topic === topic && one.message.queueId !== null))
      yield {
        atMs: null,
        icon: 'close',
        title: t(dueMs > Date.now() ? 'recalled' : 'dueOrRecalled'),
      };
  } else if (state === 'HALF' || state === 'HALF_OVER') {
    yield { atMs, tone: 'info', icon: 'transaction', title: t('storedHalf') };
    const detail = <AppLink link={links.transactions({ topic })}>{t('seeTransactions')}</AppLink>;
    if (state === 'HALF') yield { atMs: null, tone: 'warn', title: t('awaitsDecision'), detail };
  } else {
    const wasDelayed = before.at(-1)?.message.state === 'TIMER_OVER';
    const place = {
      brokerGroup: message.brokerGroup,
      queue: message.queueId!,
      offset: message.queueOffset!,
    };
    yield {
      atMs,
      tone: 'info',
      icon: 'topic',
      title: t(wasDelayed ? 'becameDue' : 'storedIn', { topic }),
      detail: t('place', place),
    };
  }
}

const EVENT_STYLES = {
  DELIVERED: { tone: 'neutral', icon: 'client' },
  ACKED: { tone: 'good', icon: 'check' },
  INVISIBLE_CHANGED: { tone: 'warn', icon: 'clock' },
  DEAD_LETTERED: { tone: 'bad', icon: 'deadLetter' },
  COMMITTED: { tone: 'good', icon: 'transaction' },
  ROLLED_BACK: { tone: 'neutral', icon: 'close' },
} as const;

function stepOfEvent({
  what,
  timestamp: atMs,
  group,
  attempt,
  clientId,
  invisibleMs,
}: Trace['events'][number]): Step {
  if (!t.has(what)) return { atMs, title: what };
  const title = t(what, { group, attempt, duration: format.duration(invisibleMs) });
  const detail = clientId !== '' && (
    <>
      {common('client')} <Mono>{clientId}</Mono>
    </>
  );
  return { atMs, title, detail, ...EVENT_STYLES[what] };
}

/** A message that failed thousands of times shows its first and last steps. */
const STEPS_AT_EACH_END = 50;

export function MessageTimeline({ traces }: { traces: readonly Trace[] }): ReactNode {
  const deadLetterGroups = traces
    .map(({ message }) => groupTopic(message.topic))
    .filter((owner) => owner?.kind === 'DLQ')
    .map((owner) => owner!.group);
  const steps = traces
    .flatMap((trace, i) => [
      ...stepsOfCopy(trace, traces.slice(0, i), traces.slice(i + 1)),
      // The copy in the dead-letter queue stands for this event, and also has the reason.
      ...trace.events
        .filter(({ what, group }) => what !== 'DEAD_LETTERED' || !deadLetterGroups.includes(group))
        .map(stepOfEvent),
    ])
    .sort((a, b) => (a.atMs ?? Number.MAX_VALUE) - (b.atMs ?? Number.MAX_VALUE));
  const hidden = steps.length - 2 * STEPS_AT_EACH_END;
  if (hidden > 1)
    steps.splice(STEPS_AT_EACH_END, hidden, {
      atMs: null,
      title: t('moreSteps', { count: hidden }),
    });
  const { bornTimestamp, bornHost } = traces[0]!.message;
  const born: Step = {
    atMs: bornTimestamp,
    icon: 'send',
    title: t('born'),
    detail: bornHost && <Mono>{bornHost}</Mono>,
  };
  return (
    <Timeline
      items={[born, ...steps].map(({ atMs, ...item }) => ({
        ...item,
        time: atMs !== null && <Time ms={atMs} precise />,
      }))}
    />
  );
}

const OUTCOME_TONES = {
  acked: 'good',
  passed: 'neutral',
  inFlight: 'info',
  retrying: 'warn',
  dead: 'bad',
  waiting: 'neutral',
} as const;

/** What one consumer group did with the message. */
interface Outcome {
  readonly group: string;
  readonly status: keyof typeof OUTCOME_TONES;
  readonly deliveries: readonly Trace['events'][number][];
  readonly committedOffset?: number | undefined;
  readonly offset?: number | null;
}

/** A later copy, such as a retry or a resent dead letter, overrides the status of an earlier one. */
export function outcomesOf(traces: readonly Trace[]): readonly Outcome[] {
  const outcomes = new Map<string, Outcome>();
  const update = (
    group: string,
    { deliveries = [], ...changes }: Partial<Outcome> & Pick<Outcome, 'status'>,
  ): void => {
    const known = outcomes.get(group);
    outcomes.set(group, {
      group,
      ...changes,
      deliveries: [...(known?.deliveries ?? []), ...deliveries],
    });
  };
  for (const { message, events, groups, committedOffsets } of traces) {
    const owner = groupTopic(message.topic);
    if (owner !== null) update(owner.group, { status: owner.kind === 'DLQ' ? 'dead' : 'retrying' });
    groups.forEach(({ group, status }, i) => {
      const own = events.filter((event) => event.group === group);
      const consumed = own.some(({ what }) => what === 'ACKED') ? 'acked' : 'passed';
      update(group, {
        status: (
          {
            CONSUMED: consumed,
            DEAD_LETTERED: 'dead',
            IN_FLIGHT: 'inFlight',
            NOT_CONSUMED: 'waiting',
          } as const
        )[status],
        deliveries: own.filter(({ what }) => what === 'DELIVERED'),
        committedOffset: committedOffsets[i],
        offset: message.queueOffset,
      });
    });
  }
  return [...outcomes.values()];
}

function Receivers({
  outcome: { deliveries, committedOffset, offset },
}: {
  outcome: Outcome;
}): ReactNode {
  const clientIds = [...new Set(deliveries.map(({ clientId }) => clientId))];
  if (clientIds.length > 0) return <Mono>{clientIds.join(', ')}</Mono>;
  if (committedOffset === undefined) return <Unknown />;
  return (
    <span className="description">
      {t('byOffset', { committed: committedOffset, offset: offset ?? '' })}
    </span>
  );
}

export function Outcomes({ traces }: { traces: readonly Trace[] }): ReactNode {
  const outcomes = outcomesOf(traces);
  return (
    <>
      <DataTable
        label={t('consumers')}
        rows={outcomes}
        rowId={({ group }) => group}
        empty={
          <Empty icon="group" title={t('noReaders')}>
            {t('noReadersHelp')}
          </Empty>
        }
        columns={[
          { id: 'group', header: common('group'), cell: ({ group }) => <GroupLink name={group} /> },
          {
            id: 'status',
            header: common('status'),
            cell: ({ status }) => (
              <Status tone={OUTCOME_TONES[status]}>{t(`outcome_${status}`)}</Status>
            ),
          },
          {
            id: 'deliveries',
            header: t('deliveries'),
            numeric: true,
            width: 110,
            cell: ({ deliveries }) => <Count value={deliveries.length || null} />,
          },
          {
            id: 'clients',
            header: t('receivedBy'),
            width: '50%',
            cell: (outcome) => <Receivers outcome={outcome} />,
          },
        ]}
      />
      {outcomes.some(({ deliveries }) => deliveries.length === 0) && (
        <div className="list-footer description">{t('noRecord')}</div>
      )}
    </>
  );
}

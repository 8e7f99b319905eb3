import type { LeaderChange } from '@raftmq/client';
import type { ReactNode } from 'react';
import { format, Status, Time, Timeline, type TimelineItem } from '../ui/index.js';
import { t } from './texts.js';

function item(change: LeaderChange): TimelineItem {
  const { cause, downtimeMs } = change;
  const tone = cause === 'start' ? 'neutral' : cause === 'handed-over' ? 'info' : 'warn';
  return {
    tone,
    icon: 'leader',
    title: (
      <span className="row">
        {t('elected', { group: change.brokerGroup, id: change.leaderId })}
        {cause !== 'start' && (
          <Status tone={tone}>{t('downtime', { duration: format.duration(downtimeMs) })}</Status>
        )}
      </span>
    ),
    time: <Time ms={change.electedAtMs} relative />,
    detail: `${t('term', { term: change.term })} · ${t.has(cause) ? t(cause, { id: change.previousId }) : String(cause)}`,
  };
}

/** Shows the latest `count` of the changes, newest first. */
export function Elections(props: { changes: readonly LeaderChange[]; count: number }): ReactNode {
  return <Timeline items={props.changes.slice(-props.count).toReversed().map(item)} />;
}

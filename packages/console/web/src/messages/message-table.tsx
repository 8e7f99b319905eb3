import type { ReactNode } from 'react';
import { common, DataTable, format, Status, Time, TopicLink, type Response } from '../ui/index.js';
import { ALL_ROWS, OneLine, ShortMessageLink } from './lists.js';
import { t } from './texts.js';

export type Message = Response<'GET /messages'>['messages'][number];

const TONES = {
  HIDDEN: 'neutral',
  TIMER: 'info',
  TIMER_OVER: 'neutral',
  HALF: 'warn',
  HALF_OVER: 'neutral',
} as const;

export function MessageState({ state }: { state: keyof typeof TONES }): ReactNode {
  return <Status tone={TONES[state]}>{t(`state_${state}`)}</Status>;
}

export function MessageTable(props: {
  messages: readonly Message[];
  withTopic?: boolean;
  empty: ReactNode;
}): ReactNode {
  return (
    <DataTable
      label={t('title')}
      rows={props.messages}
      rowId={({ brokerGroup, position }) => `${brokerGroup}/${position}`}
      state={ALL_ROWS}
      empty={props.empty}
      columns={[
        {
          id: 'time',
          header: t('stored'),
          cell: (one) => <Time ms={one.storeTimestamp} precise />,
        },
        {
          id: 'id',
          header: t('messageId'),
          cell: (one) => (
            <ShortMessageLink id={one.messageId || one.offsetMessageId} topic={one.topic} />
          ),
        },
        {
          id: 'queue',
          header: props.withTopic === true ? common('topic') : t('location'),
          cell: (one) => (
            <>
              {props.withTopic === true && (
                <div>
                  <TopicLink name={one.topic} />
                </div>
              )}
              {one.state === 'VISIBLE' ? (
                <span className="description whole">{`${one.brokerGroup} / ${one.queueId} / ${one.queueOffset}`}</span>
              ) : (
                <MessageState state={one.state} />
              )}
            </>
          ),
        },
        {
          id: 'tag',
          header: t('tag'),
          cell: (one) => one.tag && <Status tone="neutral">{one.tag}</Status>,
        },
        { id: 'keys', header: t('keys'), cell: (one) => <OneLine text={one.keys.join(' ')} /> },
        {
          id: 'body',
          header: t('body'),
          width: '40%',
          cell: (one) =>
            one.body === null ? (
              <span className="description">
                {t('binary', { size: format.bytes(one.bodySize) })}
              </span>
            ) : (
              <OneLine mono text={one.bodyComplete ? one.body : `${one.body}…`} />
            ),
        },
      ]}
    />
  );
}

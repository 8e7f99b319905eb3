import { NativeSelect } from '@mantine/core';
import type { ReactNode } from 'react';
import { commands } from '../messages/commands.js';
import {
  ALL_ROWS,
  durationMs,
  ListFooter,
  OneLine,
  ShortMessageLink,
  TopicInput,
  usePages,
  ViewCommand,
} from '../messages/lists.js';
import { t as messages } from '../messages/texts.js';
import {
  Bytes,
  call,
  common,
  DataTable,
  Duration,
  Empty,
  FilterInput,
  format,
  Loaded,
  Page,
  Panel,
  PartialResult,
  Status,
  Time,
  TopicLink,
  useUrlState,
  type Response,
  type Routes,
} from '../ui/index.js';
import { RecallAction } from './recall.js';
import { t } from './texts.js';

const WITHIN = ['5m', '1h', '1d', '7d'];

function DelayedPage(): ReactNode {
  const [view, setView] = useUrlState({ topic: '', q: '', within: '' });
  const { topic, q } = view;
  const withinMs = durationMs(view.within);
  const pages = usePages({
    key: ['delayed', view],
    load: (cursor) =>
      call('GET /delayed', {
        query: { topic, q: q.trim(), throughMs: withinMs && Date.now() + withinMs, cursor },
      }),
    next: (page) => page.nextCursor,
    refreshMs: 3_000,
  });
  const ranges = WITHIN.map((value) => ({
    value,
    label: t('within', { duration: format.duration(durationMs(value)) }),
  }));
  const filters = (
    <>
      <FilterInput
        label={messages('idOrKey')}
        value={q}
        onChange={(text) => setView({ q: text })}
      />
      <TopicInput bare value={topic} onChange={(name) => setView({ topic: name })} />
      <NativeSelect
        aria-label={t('due')}
        data={[{ value: '', label: t('anyTime') }, ...ranges]}
        value={view.within}
        onChange={({ target }) => setView({ within: target.value })}
      />
    </>
  );
  return (
    <Page title={t('title')} description={t('description')}>
      <Panel actions={filters} flush>
        <Loaded query={pages.query}>
          {(loaded) => {
            const rows = loaded.flatMap((page) => page.messages);
            const emptyReason = pages.loadMore
              ? 'noMatchYet'
              : topic || q || withinMs
                ? 'noMatch'
                : 'none';
            return (
              <>
                <PartialResult unavailable={loaded.at(-1)!.missing} />
                <DelayedTable
                  rows={rows}
                  empty={
                    <Empty icon="clock" title={t(emptyReason)}>
                      {t(`${emptyReason}Help`)}
                    </Empty>
                  }
                />
                {(rows.length > 0 || pages.loadMore) && (
                  <ListFooter
                    summary={t(pages.loadMore ? 'shownMore' : 'shown', { count: rows.length })}
                    pages={pages}
                  />
                )}
              </>
            );
          }}
        </Loaded>
      </Panel>
      <ViewCommand args={commands.delayed(topic, q, view.within)} />
    </Page>
  );
}

function DelayedTable(props: {
  rows: Response<'GET /delayed'>['messages'];
  empty: ReactNode;
}): ReactNode {
  return (
    <DataTable
      {...props}
      label={t('title')}
      rowId={({ brokerGroup, timerId }) => `${brokerGroup}/${timerId}`}
      state={ALL_ROWS}
      columns={[
        { id: 'due', header: t('due'), cell: (one) => <Time ms={one.dueMs} /> },
        {
          id: 'left',
          header: t('dueIn'),
          cell: (one) => <Duration ms={Math.max(0, one.dueMs - Date.now())} />,
        },
        {
          id: 'id',
          header: messages('messageId'),
          cell: (one) => <ShortMessageLink id={one.messageId} topic={one.topic} />,
        },
        { id: 'topic', header: common('topic'), cell: (one) => <TopicLink name={one.topic} /> },
        {
          id: 'tag',
          header: messages('tag'),
          cell: (one) => one.tag && <Status tone="neutral">{one.tag}</Status>,
        },
        {
          id: 'keys',
          header: messages('keys'),
          cell: (one) => <OneLine text={one.keys.join(' ')} />,
        },
        { id: 'created', header: t('created'), cell: (one) => <Time ms={one.bornMs} relative /> },
        {
          id: 'size',
          header: t('size'),
          numeric: true,
          cell: (one) => <Bytes value={one.bodySizeBytes} />,
        },
        {
          id: 'actions',
          header: '',
          cell: (one) => <RecallAction variant="row" messageId={one.messageId} topic={one.topic} />,
        },
      ]}
    />
  );
}

export const delayedRoutes: Routes = { '/delayed': DelayedPage };

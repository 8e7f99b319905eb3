import type { ReactNode } from 'react';
import {
  call,
  common,
  Count,
  DataTable,
  Empty,
  FilterInput,
  format,
  Loaded,
  Panel,
  PartialResult,
  Time,
  useUrlState,
} from '../ui/index.js';
import { ALL_ROWS, ListFooter, usePages } from './lists.js';
import { t } from './texts.js';

/** The lite topics of a topic of type LITE. */
export function LiteTopics({ topic }: { topic: string }): ReactNode {
  const [{ prefix }, setView] = useUrlState({ prefix: '' });
  const pages = usePages({
    key: ['lite topics', topic, prefix],
    load: (after) =>
      call('GET /topics/:topic/lite-topics', { params: { topic }, query: { prefix, after } }),
    next: ({ more, liteTopics }) => (more ? liteTopics.at(-1)!.name : null),
    refreshMs: 10_000,
  });
  return (
    <Panel
      actions={
        <FilterInput
          label={t('namePrefix')}
          value={prefix}
          onChange={(text) => setView({ prefix: text })}
        />
      }
      flush
    >
      <Loaded query={pages.query}>
        {(loaded) => {
          const rows = loaded.flatMap((page) => page.liteTopics);
          const { total, missing } = loaded.at(-1)!;
          return (
            <>
              <PartialResult unavailable={missing} />
              <DataTable
                label={t('liteTopics')}
                rows={rows}
                rowId={({ brokerGroup, name }) => `${brokerGroup}/${name}`}
                state={ALL_ROWS}
                empty={
                  <Empty icon="topic" title={t('noLiteTopics')}>
                    {t('noLiteTopicsHelp')}
                  </Empty>
                }
                columns={[
                  { id: 'name', header: common('name'), cell: (one) => one.name },
                  {
                    id: 'brokerGroup',
                    header: common('brokerGroup'),
                    cell: (one) => one.brokerGroup,
                  },
                  {
                    id: 'messages',
                    header: t('title'),
                    numeric: true,
                    cell: (one) => <Count value={one.messages} />,
                  },
                  {
                    id: 'subscribers',
                    header: t('subscribers'),
                    numeric: true,
                    cell: (one) => <Count value={one.subscribers} />,
                  },
                  {
                    id: 'active',
                    header: t('lastActive'),
                    numeric: true,
                    cell: (one) => <Time ms={one.lastActiveMs} relative />,
                  },
                ]}
              />
              {total > 0 && (
                <ListFooter
                  summary={t('shown', { count: rows.length, total: format.count(total) })}
                  pages={pages}
                />
              )}
            </>
          );
        }}
      </Loaded>
    </Panel>
  );
}

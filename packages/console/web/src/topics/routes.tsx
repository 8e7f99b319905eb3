import { Switch } from '@mantine/core';
import type { ReactNode } from 'react';
import { Blank } from '../groups/list.js';
import {
  Bytes,
  common,
  Count,
  DataTable,
  Empty,
  FilterInput,
  Loaded,
  Page,
  Panel,
  PartialResult,
  Rate,
  Status,
  TopicLink,
  useApi,
  useTableState,
  useUrlState,
  type Routes,
} from '../ui/index.js';
import { CreateTopic } from './actions.js';
import { TopicPage } from './detail.js';
import { permissionText, t } from './texts.js';

function TopicsPage(): ReactNode {
  const [url, setUrl] = useUrlState({ q: '', system: '' });
  const table = useTableState<'name' | 'messages' | 'size' | 'rate' | 'lag'>({ sort: 'name' });
  const { sort, descending, offset, limit } = table;
  const system = url.system !== '';
  const query = { filter: url.q, system, sort, descending, offset, limit };
  const empty =
    url.q === '' ? (
      <Empty icon="topic" title={t('empty')} command={['topic', 'create', 'orders']}>
        {t('emptyHelp')}
      </Empty>
    ) : (
      <Empty icon="search" title={t('noMatch')} />
    );
  return (
    <Page title={t('title')} description={t('description')} actions={<CreateTopic />}>
      <Panel
        flush
        actions={
          <>
            <FilterInput value={url.q} onChange={(q) => setUrl({ q })} />
            <Switch
              ml="xs"
              label={t('system')}
              checked={system}
              onChange={({ target }) => setUrl({ system: target.checked ? 'yes' : '' })}
            />
          </>
        }
      >
        <Loaded query={useApi('GET /topics', { query })}>
          {({ topics, total, missing }) => (
            <>
              <PartialResult unavailable={missing} />
              <DataTable
                label={t('title')}
                rows={topics}
                total={total}
                state={table}
                rowId={({ name }) => name}
                empty={empty}
                columns={[
                  {
                    id: 'name',
                    header: common('name'),
                    sort: true,
                    cell: (row) => <TopicLink name={row.name} />,
                  },
                  {
                    id: 'type',
                    header: common('type'),
                    cell: ({ type, permission }) => (
                      <>
                        {type}{' '}
                        {permission !== 6 && (
                          <Status tone="warn">{permissionText(permission)}</Status>
                        )}
                      </>
                    ),
                  },
                  {
                    id: 'queues',
                    header: t('queues'),
                    numeric: true,
                    cell: (row) => <Count value={row.queues} />,
                  },
                  {
                    id: 'messages',
                    header: t('messages'),
                    numeric: true,
                    sort: true,
                    cell: (row) => <Count value={row.messages} />,
                  },
                  {
                    id: 'size',
                    header: t('size'),
                    numeric: true,
                    sort: true,
                    cell: (row) => <Bytes value={row.sizeBytes} estimated={row.sizeEstimated} />,
                  },
                  {
                    id: 'rate',
                    header: common('sent'),
                    numeric: true,
                    sort: true,
                    cell: (row) => <Rate value={row.inRate} />,
                  },
                  {
                    id: 'consumed',
                    header: common('consumed'),
                    numeric: true,
                    cell: (row) => <Rate value={row.outRate} />,
                  },
                  {
                    id: 'groups',
                    header: t('groups'),
                    numeric: true,
                    cell: (row) => <Count value={row.consumerGroups} />,
                  },
                  {
                    id: 'lag',
                    header: t('maxLag'),
                    numeric: true,
                    sort: true,
                    cell: (row) =>
                      row.consumerGroups === 0 ? <Blank /> : <Count value={row.maxLag} />,
                  },
                ]}
              />
            </>
          )}
        </Loaded>
      </Panel>
    </Page>
  );
}

export const topicRoutes: Routes = { '/topics': TopicsPage, '/topics/$topic': TopicPage };

import type { ReactNode } from 'react';
import { StackDump } from '../groups/actions.js';
import { Blank } from '../groups/list.js';
import {
  AppLink,
  common,
  Count,
  DataTable,
  Duration,
  Empty,
  FilterInput,
  GroupLink,
  links,
  Loaded,
  Mono,
  Page,
  Panel,
  Status,
  TopicLink,
  Unknown,
  useApi,
  useTableState,
  useUrlState,
  Warnings,
  type Response,
  type Routes,
} from '../ui/index.js';
import { t } from './texts.js';

type Client = Response<'GET /clients'>['clients'][number];

const TOPICS_SHOWN = 3;
/** Every replica lists its clients for each request. */
const REFRESH_MS = 5_000;

export function ClientLink({ id }: { id: string }): ReactNode {
  return (
    <AppLink link={links.clients({ q: id })} className="link mono">
      {id}
    </AppLink>
  );
}

const isConsumer = ({ type, group }: Client): boolean => type !== 'PRODUCER' && group !== '';
const heldBy = ({ topics }: Client): number => topics.reduce((total, { held }) => total + held, 0);
/** The brokers know only the leases of remoting POP consumers, and nothing of pull consumers. */
const takesLeases = (client: Client): boolean =>
  heldBy(client) > 0 || (isConsumer(client) && client.protocol === 'grpc');

function Kind({ type, sdk, protocol }: Client): ReactNode {
  if (sdk === '') return <Status tone="warn">{t('disconnected')}</Status>;
  return (
    <div style={{ whiteSpace: 'nowrap' }}>
      {t.has(type) ? t(type) : <Unknown />}
      <div className="description">
        {t.has(protocol) && t(protocol)} · {sdk}
      </div>
    </div>
  );
}

function Topics({ topics }: Client): ReactNode {
  if (topics.length === 0) return <Blank />;
  const more = topics.length - TOPICS_SHOWN;
  return (
    <>
      {topics.slice(0, TOPICS_SHOWN).map(({ topic, filter }) => (
        <div key={topic}>
          <TopicLink name={topic} />
          {filter !== '*' && <div className="description mono">{filter}</div>}
        </div>
      ))}
      {more > 0 && <div className="description">{t('moreTopics', { count: more })}</div>}
    </>
  );
}

export function ClientTable(props: {
  query: { filter?: string; group?: string; topic?: string };
  empty: ReactNode;
}): ReactNode {
  const table = useTableState();
  const query = { ...props.query, offset: table.offset, limit: table.limit };
  return (
    <Loaded query={useApi('GET /clients', { query }, { refreshMs: REFRESH_MS })}>
      {({ clients, total, more, warnings }) => (
        <>
          <Warnings warnings={more ? [...warnings, t('more')] : warnings} />
          <DataTable
            label={t('title')}
            rows={clients}
            total={total}
            state={table}
            rowId={(row) => `${row.clientId} ${row.type} ${row.group}`}
            empty={props.empty}
            columns={[
              {
                id: 'client',
                header: common('client'),
                cell: (row) => (
                  <>
                    <Mono>{row.clientId}</Mono>
                    <div className="description">
                      {[row.address, row.user && t('user', { name: row.user })]
                        .filter(Boolean)
                        .join(' · ')}
                    </div>
                  </>
                ),
              },
              { id: 'type', header: t('typeAndSdk'), cell: (row) => <Kind {...row} /> },
              query.group === undefined && {
                id: 'group',
                header: t('group'),
                cell: (row) =>
                  isConsumer(row) ? <GroupLink name={row.group} /> : row.group || <Blank />,
              },
              { id: 'topics', header: t('topics'), cell: (row) => <Topics {...row} /> },
              {
                id: 'held',
                header: t('held'),
                numeric: true,
                cell: (row) => (takesLeases(row) ? <Count value={heldBy(row)} /> : <Blank />),
              },
              {
                id: 'heldFor',
                header: t('heldFor'),
                numeric: true,
                cell: (row) =>
                  heldBy(row) === 0 ? (
                    <Blank />
                  ) : (
                    <Duration ms={Math.max(...row.topics.map(({ heldMs }) => heldMs))} />
                  ),
              },
              {
                id: 'actions',
                header: '',
                cell: (row) =>
                  isConsumer(row) &&
                  row.sdk !== '' && <StackDump group={row.group} clientId={row.clientId} inRow />,
              },
            ]}
          />
        </>
      )}
    </Loaded>
  );
}

function ClientsPage(): ReactNode {
  const [{ q: filter }, setUrl] = useUrlState({ q: '' });
  const empty =
    filter === '' ? (
      <Empty icon="client" title={t('empty')} command={['quickstart']}>
        {t('emptyHelp')}
      </Empty>
    ) : (
      <Empty icon="search" title={t('noMatch')} />
    );
  return (
    <Page title={t('title')} description={t('description')}>
      <Panel
        flush
        actions={<FilterInput label={t('filter')} value={filter} onChange={(q) => setUrl({ q })} />}
      >
        <ClientTable query={{ filter }} empty={empty} />
      </Panel>
    </Page>
  );
}

export const clientRoutes: Routes = { '/clients': ClientsPage };

import { Button, SegmentedControl } from '@mantine/core';
import type { AuditEvent, AuditResult } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  common,
  Count,
  DataTable,
  Empty,
  FilterInput,
  format,
  Loaded,
  Mono,
  Notice,
  Panel,
  Status,
  Time,
  useApi,
  useTableState,
  useUrlState,
  Warnings,
  type Tone,
} from '../ui/index.js';
import { t } from './texts.js';

const EVENTS_PER_PAGE = 50;
const TONES: Record<AuditResult, Tone> = {
  success: 'good',
  failure: 'warn',
  unknown: 'warn',
  refused: 'bad',
  'would-refuse': 'warn',
};

const callerCell = (user: string, address: string): ReactNode => (
  <>
    {user === '' ? <span className="unknown">{t('anonymous')}</span> : <b>{user}</b>}
    <div className="description">{address}</div>
  </>
);

const what = ({ resource, details, error }: AuditEvent): ReactNode => (
  <div className="wrap">
    <Mono>{resource}</Mono>
    <div className="description">
      {Object.entries(details)
        .map(([name, value]) => `${name}=${value}`)
        .join(', ')}
    </div>
    <div className="description">{error}</div>
  </div>
);

export function AuditLog(): ReactNode {
  const [url, setUrl] = useUrlState({ kind: 'all', user: '', resource: '', cursor: '' });
  const kind = url.kind === 'change' || url.kind === 'refusal' ? url.kind : undefined;
  const query = useApi(
    'GET /access/audit',
    { query: { ...url, kind, limit: EVENTS_PER_PAGE } },
    { refreshMs: 5_000 },
  );
  const filters = (
    <>
      <FilterInput
        label={t('filterResource')}
        value={url.resource}
        onChange={(resource) => setUrl({ resource, cursor: '' })}
      />
      <FilterInput
        label={t('filterUser')}
        value={url.user}
        onChange={(user) => setUrl({ user, cursor: '' })}
      />
      <SegmentedControl
        aria-label={t('kind')}
        value={url.kind}
        onChange={(next) => setUrl({ kind: next, cursor: '' })}
        data={[
          { value: 'all', label: common('all') },
          { value: 'change', label: t('changes') },
          { value: 'refusal', label: t('refusals') },
        ]}
      />
    </>
  );
  return (
    <>
      <Warnings warnings={query.data?.warnings} />
      <Panel actions={filters} flush>
        <Loaded query={query}>
          {({ events, nextCursor }) => (
            <>
              <DataTable
                label={t('auditLog')}
                rows={events}
                rowId={(_, i) => String(i)}
                empty={
                  <Empty icon="access" title={t('noEvents')}>
                    {t('noEventsHelp')}
                  </Empty>
                }
                columns={[
                  {
                    id: 'time',
                    header: common('time'),
                    cell: ({ timeMs }) => <Time ms={timeMs} />,
                  },
                  {
                    id: 'user',
                    header: t('user'),
                    cell: ({ user, address }) => callerCell(user, address),
                  },
                  {
                    id: 'action',
                    header: t('action'),
                    cell: ({ action, count, brokerGroup }) => (
                      <>
                        {action} {count > 1 && `× ${format.count(count)}`}
                        <div className="description">{brokerGroup}</div>
                      </>
                    ),
                  },
                  { id: 'resource', header: t('resource'), cell: what },
                  {
                    id: 'result',
                    header: t('result'),
                    cell: ({ result }) => <Status tone={TONES[result]}>{t(result)}</Status>,
                  },
                ]}
              />
              {(url.cursor !== '' || nextCursor !== null) && (
                <div className="pager">
                  <Button
                    variant="default"
                    size="xs"
                    disabled={url.cursor === ''}
                    onClick={() => setUrl({ cursor: '' })}
                  >
                    {t('newest')}
                  </Button>
                  <Button
                    variant="default"
                    size="xs"
                    disabled={nextCursor === null}
                    onClick={() => setUrl({ cursor: nextCursor! })}
                  >
                    {t('older')}
                  </Button>
                </div>
              )}
            </>
          )}
        </Loaded>
      </Panel>
    </>
  );
}

export function Refusals(): ReactNode {
  const table = useTableState({ sort: 'last', descending: true });
  const query = useApi('GET /access/refusals', {}, { refreshMs: 5_000 });
  return (
    <Loaded query={query}>
      {({ refusals, observedSinceMs, incomplete, warnings }) => (
        <>
          <Warnings warnings={warnings} />
          {incomplete && <Notice tone="warn">{t('incomplete')}</Notice>}
          <Panel
            title={t('refusedClients')}
            description={t('since', { time: format.time(observedSinceMs) })}
            flush
          >
            <DataTable
              label={t('refusals')}
              rows={refusals}
              rowId={(_, i) => String(i)}
              state={table}
              empty={<Empty icon="good" tone="good" title={t('noRefusals')} />}
              columns={[
                {
                  id: 'user',
                  header: t('user'),
                  sort: ({ user }) => user,
                  cell: ({ user, host }) => callerCell(user, host),
                },
                {
                  id: 'resource',
                  header: t('resource'),
                  cell: ({ resource, action, method }) => (
                    <>
                      {action} <Mono>{resource}</Mono>
                      <div className="description">{method}</div>
                    </>
                  ),
                },
                {
                  id: 'reason',
                  header: t('reason'),
                  cell: ({ reason, remedy }) => (
                    <div className="wrap">
                      {t.has(reason) ? t(reason) : reason}
                      <div className="description">{remedy}</div>
                    </div>
                  ),
                },
                {
                  id: 'result',
                  header: t('result'),
                  cell: ({ enforced }) => (
                    <Status tone={enforced ? 'bad' : 'warn'}>
                      {t(enforced ? 'refused' : 'would-refuse')}
                    </Status>
                  ),
                },
                {
                  id: 'count',
                  header: t('count'),
                  numeric: true,
                  sort: ({ count }) => count,
                  cell: ({ count }) => <Count value={count} />,
                },
                {
                  id: 'last',
                  header: t('last'),
                  numeric: true,
                  sort: ({ lastMs }) => lastMs,
                  cell: ({ lastMs }) => <Time ms={lastMs} relative />,
                },
              ]}
            />
          </Panel>
        </>
      )}
    </Loaded>
  );
}

import { SegmentedControl, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import {
  Action,
  call,
  common,
  DataTable,
  Empty,
  FilterInput,
  format,
  language,
  Loaded,
  Mono,
  Page,
  Panel,
  preview,
  Status,
  useApi,
  useTableState,
  useUrlState,
  Warnings,
  type Response,
  type Routes,
} from '../ui/index.js';
import { CHINESE_DESCRIPTIONS } from './descriptions.js';
import { t } from './texts.js';

type Setting = Response<'GET /settings'>['settings'][number];

export const settingRoutes: Routes = { '/settings': SettingsPage };

const descriptionOf = ({ name, description }: Setting): string =>
  (language() === 'zh' && CHINESE_DESCRIPTIONS[name]) || description.replaceAll('`', '"');

function SettingsPage(): ReactNode {
  const [url, setUrl] = useUrlState({ q: '', show: 'live' });
  const table = useTableState({ sort: 'name' });
  const query = useApi('GET /settings', {}, { refreshMs: 10_000 });
  const isShown = ({ name, live, advanced, source }: Setting): boolean =>
    name.toLowerCase().includes(url.q.toLowerCase()) &&
    (url.show === 'advanced' ? advanced : !advanced || source !== 'default' || url.q !== '') &&
    (url.show !== 'live' || live) &&
    (url.show !== 'changed' || source !== 'default');
  const filters = (
    <>
      <FilterInput value={url.q} onChange={(q) => setUrl({ q, show: 'all' })} />
      <SegmentedControl
        aria-label={t('show')}
        style={{ flexWrap: 'wrap' }}
        value={url.show}
        onChange={(show) => setUrl({ show })}
        data={[
          { value: 'live', label: t('live') },
          { value: 'changed', label: t('changed') },
          { value: 'all', label: common('all') },
          { value: 'advanced', label: t('advanced') },
        ]}
      />
    </>
  );
  return (
    <Page title={t('title')} description={t('description')}>
      <Warnings warnings={query.data?.warnings} />
      <Panel actions={filters} flush>
        <Loaded query={query}>
          {({ settings }) => (
            <DataTable
              label={t('title')}
              rows={settings.filter(isShown)}
              rowId={({ name, replicas }) => `${name} ${replicas[0]}`}
              state={table}
              empty={<Empty icon="search" title={t('noMatch')} />}
              columns={[
                {
                  id: 'name',
                  header: common('name'),
                  sort: ({ name }) => name,
                  width: '46%',
                  cell: (row) => (
                    <div className="row-name wrap">
                      <b>{row.name}</b>
                      <div className="description">{descriptionOf(row)}</div>
                      {row.advanced && <div className="description">{t('advancedHelp')}</div>}
                    </div>
                  ),
                },
                {
                  id: 'value',
                  header: t('value'),
                  cell: (row) => <Value {...row} />,
                },
                {
                  id: 'source',
                  header: t('source'),
                  sort: ({ source }) => source,
                  cell: (row) => <Source source={row.source} />,
                },
                {
                  id: 'replicas',
                  header: t('replicas'),
                  cell: (row) =>
                    settings.some((other) => other.name === row.name && other !== row) ? (
                      <Mono>{row.replicas.join(', ')}</Mono>
                    ) : (
                      <span className="description">{t('allReplicas')}</span>
                    ),
                },
                {
                  id: 'actions',
                  header: '',
                  cell: (row) =>
                    row.live ? (
                      <Change setting={row} />
                    ) : (
                      <span className="description">{t('restart')}</span>
                    ),
                },
              ]}
            />
          )}
        </Loaded>
      </Panel>
    </Page>
  );
}

function Value({ name, value }: Setting): ReactNode {
  if (value === '') return <span className="unknown">{t('emptyValue')}</span>;
  const withUnit = name.endsWith('Bytes') ? format.bytes : name.endsWith('Ms') && format.duration;
  return (
    <div className="wrap">
      <Mono>{value}</Mono>{' '}
      {withUnit && Number(value) >= 1_000 && (
        <span className="description">({withUnit(Number(value))})</span>
      )}
    </div>
  );
}

function Source({ source }: { source: string }): ReactNode {
  if (source === 'default') return <span className="description">{t(source)}</span>;
  return (
    <Status tone={source === 'cluster' ? 'info' : 'neutral'}>
      {t.has(source) ? t(source) : source}
    </Status>
  );
}

const replaced = ({ current }: { current: readonly Setting[] }): ReactNode =>
  current.map(({ value, replicas }) => (
    <div key={replicas[0]}>
      {t('current', { value: `“${value}”`, replicas: replicas.join(', ') })}
    </div>
  ));

function Change({ setting }: { setting: Setting }): ReactNode {
  const { name } = setting;
  const [value, setValue] = useState('');
  const params = { name };
  return (
    <div className="row">
      {setting.source === 'cluster' && (
        <Action
          variant="row"
          label={t('revert')}
          title={t('revertTitle', params)}
          description={t('revertHelp')}
          command={['config', 'unset', name]}
          preview={() => preview('DELETE /settings/:name', { params })}
          renderPreview={replaced}
          run={() => call('DELETE /settings/:name', { params })}
          done={() => t('reverted', params)}
        />
      )}
      <Action
        variant="row"
        label={common('edit')}
        title={t('editTitle', params)}
        confirmLabel={common('save')}
        description={t('editHelp')}
        onOpen={() => setValue(setting.value)}
        valid={value !== ''}
        command={['config', 'set', name, value]}
        preview={() => preview('PUT /settings/:name', { params, body: { value } })}
        renderPreview={replaced}
        run={() => call('PUT /settings/:name', { params, body: { value } })}
        done={() => t('saved', params)}
      >
        <div>{descriptionOf(setting)}</div>
        <TextInput
          label={t('newValue')}
          data-autofocus
          value={value}
          onChange={({ target }) => setValue(target.value)}
        />
      </Action>
    </div>
  );
}

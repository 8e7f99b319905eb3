import { NativeSelect, TextInput } from '@mantine/core';
import { useForm } from '@mantine/form';
import type { Quota, QuotaKind, QuotaLimit } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  Action,
  call,
  common,
  Count,
  DataTable,
  Empty,
  format,
  Loaded,
  Meter,
  Notice,
  Panel,
  preview,
  useApi,
  usageTone,
} from '../ui/index.js';
import { t } from './texts.js';

const KINDS: readonly QuotaKind[] = ['user', 'namespace', 'topic', 'group'];
/** The flag of `raftmq quota set` for each limit. */
const FLAGS: Record<QuotaLimit, string> = {
  sendMessagesPerSecond: '--send-messages',
  sendBytesPerSecond: '--send-bytes',
  consumeMessagesPerSecond: '--consume-messages',
  consumeBytesPerSecond: '--consume-bytes',
  connections: '--connections',
  topics: '--topics',
  groups: '--groups',
};
const LIMITS = Object.keys(FLAGS) as QuotaLimit[];

function appliesTo(kind: QuotaKind, limit: QuotaLimit): boolean {
  if (kind === 'group') return limit.startsWith('consume');
  return kind !== 'topic' || (limit !== 'topics' && limit !== 'groups');
}

const amount = (limit: QuotaLimit, value: number | 'unlimited'): string =>
  value === 'unlimited'
    ? t('unlimited')
    : (limit.includes('Bytes') ? format.bytes : format.count)(value);

const limitsOf = ({ limits }: Quota): ReactNode =>
  LIMITS.map(
    (limit) =>
      limits[limit] !== undefined && (
        <div key={limit}>
          {t(limit)}: <b>{amount(limit, limits[limit])}</b>
        </div>
      ),
  );

const subject = ({ kind, name }: Omit<Quota, 'limits'>): ReactNode => (
  <>
    <b>{name === '*' ? t('each') : name}</b>
    <div className="description">{t(kind)}</div>
  </>
);

const target = (kind: QuotaKind, name: string): string[] => [
  kind,
  name === '*' ? '--default' : name,
];

export function Quotas(): ReactNode {
  const query = useApi('GET /access/quotas', {}, { refreshMs: 5_000 });
  return (
    <Loaded query={query}>
      {({ quotas, usage, warnings }) => (
        <>
          {warnings.map((warning) => (
            <Notice key={warning} tone="warn">
              {warning}
            </Notice>
          ))}
          <Panel title={t('quotas')} actions={<SetQuota />} flush>
            <DataTable
              label={t('quotas')}
              rows={quotas}
              rowId={({ kind, name }) => `${kind} ${name}`}
              empty={
                <Empty icon="settings" title={t('noQuotas')}>
                  {t('noQuotasHelp')}
                </Empty>
              }
              columns={[
                { id: 'subject', header: t('appliesTo'), cell: subject },
                { id: 'limits', header: t('limits'), cell: limitsOf },
                {
                  id: 'actions',
                  header: '',
                  cell: (quota) => (
                    <div className="row">
                      <SetQuota quota={quota} />
                      <DeleteQuota {...quota} />
                    </div>
                  ),
                },
              ]}
            />
          </Panel>
          {usage.length > 0 && (
            <Panel title={t('usage')} description={t('usageHelp')} flush>
              <DataTable
                label={t('usage')}
                rows={usage}
                rowId={({ kind, name, limit }) => `${kind} ${name} ${limit}`}
                columns={[
                  { id: 'subject', header: t('appliesTo'), cell: subject },
                  { id: 'limit', header: t('limit'), cell: ({ limit }) => t(limit) },
                  {
                    id: 'usage',
                    header: t('usage'),
                    cell: ({ limit, used, max }) => (
                      <>
                        {amount(limit, used)} / {amount(limit, max)}
                        <Meter ratio={used / max} tone={usageTone(used / max)} />
                      </>
                    ),
                  },
                  {
                    id: 'refused',
                    header: t('overQuota'),
                    numeric: true,
                    cell: ({ refused }) => <Count value={refused} />,
                  },
                ]}
              />
            </Panel>
          )}
        </>
      )}
    </Loaded>
  );
}

function SetQuota({ quota }: { quota?: Quota }): ReactNode {
  const texts = Object.fromEntries(
    LIMITS.map((limit) => [limit, String(quota?.limits[limit] ?? '')]),
  );
  const initialValues = {
    kind: quota?.kind ?? 'user',
    name: quota?.name ?? '',
    ...(texts as Record<QuotaLimit, string>),
  };
  const form = useForm({ initialValues });
  const { values } = form;
  const { kind, name } = values;
  const offered = LIMITS.filter((limit) => appliesTo(kind, limit));
  const changed = offered.filter((limit) => values[limit] !== initialValues[limit]);
  const isValid = (limit: QuotaLimit): boolean => /^(\d*|unlimited)$/.test(values[limit]);
  const parse = (text: string) => (text === '' ? null : text === 'unlimited' ? text : Number(text));
  const body = Object.fromEntries(changed.map((limit) => [limit, parse(values[limit])]));
  return (
    <Action
      {...(quota
        ? { variant: 'row', label: common('edit') }
        : { variant: 'primary', icon: 'plus', label: t('setQuota') })}
      title={t('setQuota') + (quota ? `: ${name}` : '')}
      confirmLabel={common('save')}
      description={t('limitsHelp')}
      onOpen={() => form.setValues(initialValues)}
      valid={name !== '' && changed.length > 0 && changed.every(isValid)}
      command={[
        'quota',
        'set',
        ...target(kind, name || 'NAME'),
        ...changed.flatMap((limit) => [FLAGS[limit], values[limit] || 'unset']),
      ]}
      run={() => call('PATCH /access/quotas/:kind/:name', { params: { kind, name }, body })}
      done={() => t('quotaSaved', { name })}
    >
      <div className="fields">
        {quota === undefined && (
          <>
            <NativeSelect
              label={t('appliesTo')}
              data={KINDS.map((value) => ({ value, label: t(value) }))}
              {...form.getInputProps('kind')}
            />
            <TextInput
              label={common('name')}
              placeholder={t('quotaNameHelp')}
              {...form.getInputProps('name')}
            />
          </>
        )}
        {offered.map((limit) => (
          <TextInput
            key={limit}
            label={t(limit)}
            {...form.getInputProps(limit)}
            error={!isValid(limit)}
          />
        ))}
      </div>
    </Action>
  );
}

function DeleteQuota({ kind, name }: Quota): ReactNode {
  const params = { kind, name };
  return (
    <Action
      variant="row"
      danger
      label={common('delete')}
      title={t('deleteQuota', params)}
      command={['quota', 'delete', ...target(kind, name)]}
      preview={() => preview('DELETE /access/quotas/:kind/:name', { params })}
      renderPreview={({ current }) => limitsOf(current)}
      run={() => call('DELETE /access/quotas/:kind/:name', { params })}
      done={() => t('quotaDeleted', params)}
    />
  );
}

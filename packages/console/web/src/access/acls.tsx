import {
  Autocomplete,
  Checkbox,
  Group,
  NativeSelect,
  Radio,
  Stack,
  TextInput,
} from '@mantine/core';
import { useForm } from '@mantine/form';
import type { AclAction, AclEntry } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  Action,
  call,
  DataTable,
  Empty,
  FilterInput,
  Loaded,
  Mono,
  Panel,
  preview,
  Status,
  useApi,
  useTableState,
  useUrlState,
} from '../ui/index.js';
import { t } from './texts.js';

export const ACTIONS = ['Pub', 'Sub', 'Get', 'List', 'Create', 'Update', 'Delete', 'All'] as const;
const ROLES = ['producer', 'consumer', 'owner', 'read-only', 'custom'] as const;

export function Acls(): ReactNode {
  const [url, setUrl] = useUrlState({ q: '' });
  const table = useTableState({ sort: 'user' });
  const query = useApi('GET /access/acls', {}, { refreshMs: 5_000 });
  const actions = (
    <>
      <FilterInput label={t('filterAcls')} value={url.q} onChange={(q) => setUrl({ q })} />
      <Grant />
    </>
  );
  return (
    <Panel actions={actions} flush>
      <Loaded query={query}>
        {({ entries }) => (
          <DataTable
            label={t('acls')}
            rows={entries.filter(({ user, resource }) => `${user} ${resource}`.includes(url.q))}
            rowId={({ user, policy, resource }) => `${user} ${policy} ${resource}`}
            state={table}
            empty={
              <Empty icon="access" title={t('noAcls')}>
                {t('noAclsHelp')}
              </Empty>
            }
            columns={[
              {
                id: 'user',
                header: t('user'),
                sort: ({ user }) => user,
                cell: ({ user }) => <b>{user}</b>,
              },
              {
                id: 'resource',
                header: t('resource'),
                sort: ({ resource }) => resource,
                cell: ({ resource }) => <Mono>{resource}</Mono>,
              },
              { id: 'actions', header: t('action'), cell: (row) => row.actions.join(', ') },
              {
                id: 'decision',
                header: t('decision'),
                cell: ({ decision, policy }) => (
                  <div className="row">
                    <Status tone={decision === 'Allow' ? 'good' : 'bad'}>{t(decision)}</Status>
                    {policy === 'Default' && <Status tone="neutral">{t('defaultPolicy')}</Status>}
                  </div>
                ),
              },
              {
                id: 'from',
                header: t('sourceIps'),
                cell: ({ sourceIps }) => sourceIps.join(', ') || t('anywhere'),
              },
              { id: 'revoke', header: '', cell: (row) => <Revoke user={row.user} entry={row} /> },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}

export const entryText = ({ decision, actions, resource }: AclEntry): string =>
  `${t(decision)} ${actions.join(', ')} · ${resource}`;

function Revoke({ user, entry }: { user: string; entry: AclEntry }): ReactNode {
  const { resource, decision, policy } = entry;
  const input = { params: { user }, body: { entries: [{ resource, decision, policy }] } };
  return (
    <Action
      variant="row"
      danger
      label={t('revoke')}
      title={t('revokeTitle', { name: user })}
      command={[
        'acl',
        'revoke',
        user,
        '--resource',
        resource,
        ...(policy === 'Default' ? ['--policy', policy] : []),
      ]}
      preview={() => preview('POST /access/users/:user/revoke', input)}
      renderPreview={({ affected }) =>
        affected
          .filter((one) => one.policy === policy)
          .map((one) => t('revokePreview', { entry: entryText(one) }))
      }
      run={() => call('POST /access/users/:user/revoke', input)}
      done={() => t('granted', { name: user })}
    />
  );
}

/** A text field that suggests the names of the users. */
export function UserField(props: { value: string; onChange: (value: string) => void }): ReactNode {
  const users = useApi('GET /access/users', {}, { refreshMs: false }).data?.users ?? [];
  const names = users.map(({ name }) => name);
  return (
    <Autocomplete
      label={t('user')}
      data={names}
      limit={20}
      comboboxProps={{ withinPortal: false }}
      {...props}
    />
  );
}

const listOf = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean);
const repeated = (flag: string, values: readonly string[]): string[] =>
  values.flatMap((value) => [flag, value]);

interface GrantForm {
  user: string;
  role: (typeof ROLES)[number];
  topics: string;
  groups: string;
  resource: string;
  actions: AclAction[];
  decision: AclEntry['decision'];
  sourceIps: string;
}

/** Grants a role or one entry: to `user`, or to a user that the dialog asks for. */
export function Grant(props: { user?: string }): ReactNode {
  const form = useForm<GrantForm>({
    initialValues: {
      user: props.user ?? '',
      role: 'producer',
      topics: '',
      groups: '',
      resource: '',
      actions: [],
      decision: 'Allow',
      sourceIps: '',
    },
  });
  const { user, role, resource, actions, decision } = form.values;
  const sourceIps = listOf(form.values.sourceIps);
  const topics = listOf(form.values.topics);
  const groups = role === 'producer' ? [] : listOf(form.values.groups);
  const isComplete = {
    producer: topics.length > 0,
    consumer: topics.length > 0 && groups.length > 0,
    owner: topics.length + groups.length > 0,
    'read-only': true,
    custom: resource !== '' && actions.length > 0,
  }[role];
  const scope = topics.length + groups.length > 0 ? { topics, groups } : {};
  const body =
    role === 'custom'
      ? { entries: [{ resource, actions, decision, sourceIps }] }
      : { role: { name: role, ...scope, sourceIps } };
  const flags =
    role === 'custom'
      ? ['--resource', resource, '--actions', actions.join(',')]
      : ['--role', role, ...repeated('--topic', topics), ...repeated('--group', groups)];
  const verb = role === 'custom' && decision === 'Deny' ? 'deny' : 'grant';
  const namesHelp = t(role === 'read-only' ? 'optionalNamesHelp' : 'namesHelp');
  return (
    <Action
      {...(props.user === undefined ? { variant: 'primary', icon: 'plus' } : { variant: 'row' })}
      label={t('grant')}
      title={t('grantTitle') + (props.user === undefined ? '' : `: ${user}`)}
      onOpen={form.reset}
      valid={user !== '' && isComplete}
      command={['acl', verb, user || 'USER', ...flags, ...repeated('--source-ip', sourceIps)]}
      run={() => call('POST /access/users/:user/grant', { params: { user }, body })}
      done={() => t('granted', { name: user })}
    >
      {props.user === undefined && (
        <UserField value={user} onChange={(name) => form.setValues({ user: name })} />
      )}
      <Radio.Group label={t('role')} {...form.getInputProps('role')}>
        <Stack gap={6} mt={6}>
          {ROLES.map((name) => (
            <Radio key={name} value={name} label={t(name)} />
          ))}
        </Stack>
      </Radio.Group>
      {role === 'custom' ? (
        <>
          <TextInput
            label={t('resource')}
            description={t('resourceHelp')}
            {...form.getInputProps('resource')}
          />
          <Checkbox.Group label={t('action')} {...form.getInputProps('actions')}>
            <Group mt={6} gap="sm">
              {ACTIONS.map((action) => (
                <Checkbox key={action} value={action} label={action} />
              ))}
            </Group>
          </Checkbox.Group>
          <NativeSelect
            label={t('decision')}
            data={(['Allow', 'Deny'] as const).map((value) => ({ value, label: t(value) }))}
            {...form.getInputProps('decision')}
          />
        </>
      ) : (
        <>
          <TextInput
            label={t('topics')}
            description={namesHelp}
            {...form.getInputProps('topics')}
          />
          {role !== 'producer' && (
            <TextInput label={t('groups')} {...form.getInputProps('groups')} />
          )}
        </>
      )}
      <TextInput
        label={t('sourceIps')}
        description={t('sourceIpsHelp')}
        {...form.getInputProps('sourceIps')}
      />
    </Action>
  );
}

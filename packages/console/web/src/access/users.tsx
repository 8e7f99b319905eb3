import { Button, Checkbox, Group, TextInput } from '@mantine/core';
import { useForm } from '@mantine/form';
import type { UserInfo } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  Action,
  AppLink,
  call,
  common,
  Copy,
  DataTable,
  Empty,
  FilterInput,
  links,
  Loaded,
  Notice,
  Panel,
  preview,
  Status,
  Time,
  useApi,
  useTableState,
  useUrlState,
} from '../ui/index.js';
import { Grant } from './acls.js';
import { t } from './texts.js';

export function Users(): ReactNode {
  const [url, setUrl] = useUrlState({ q: '' });
  const table = useTableState({ sort: 'name' });
  const query = useApi('GET /access/users', { query: { filter: url.q } }, { refreshMs: 5_000 });
  const actions = (
    <>
      <FilterInput value={url.q} onChange={(q) => setUrl({ q })} />
      <CreateUser />
    </>
  );
  return (
    <Panel actions={actions} flush>
      <Loaded query={query}>
        {({ users }) => (
          <DataTable
            label={t('users')}
            rows={users}
            rowId={({ name }) => name}
            state={table}
            empty={
              url.q === '' ? (
                <Empty icon="user" title={t('noUsers')}>
                  {t('noUsersHelp')}
                </Empty>
              ) : undefined
            }
            columns={[
              {
                id: 'name',
                header: common('name'),
                sort: ({ name }) => name,
                cell: ({ name }) => <b>{name}</b>,
              },
              {
                id: 'type',
                header: common('type'),
                sort: ({ type }) => type,
                cell: ({ type }) => t(type),
              },
              {
                id: 'status',
                header: common('status'),
                cell: ({ enabled, passwordReadable }) =>
                  passwordReadable ? (
                    <Status tone={enabled ? 'good' : 'neutral'}>
                      {t(enabled ? 'enabled' : 'disabled')}
                    </Status>
                  ) : (
                    <Status tone="bad">{t('unreadable')}</Status>
                  ),
              },
              {
                id: 'acl',
                header: t('acls'),
                cell: ({ name, type, aclEntries }) =>
                  type === 'Super' ? (
                    t('everything')
                  ) : (
                    <AppLink link={links.access({ tab: 'acls', q: name })}>
                      {t('entries', { count: aclEntries })}
                    </AppLink>
                  ),
              },
              {
                id: 'password',
                header: t('passwordChanged'),
                sort: (row) => row.passwordChangedAtMs,
                cell: (row) => <Time ms={row.passwordChangedAtMs} relative />,
              },
              { id: 'actions', header: '', cell: (row) => <UserActions user={row} /> },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}

const randomPassword = (): string =>
  [...crypto.getRandomValues(new Uint8Array(16))]
    .map((byte) => byte.toString(16).padStart(2, '0'))
    .join('');

function PasswordField({
  value,
  onChange,
}: {
  value: string;
  onChange: (value: string) => void;
}): ReactNode {
  return (
    <Group align="flex-end" gap="xs">
      <TextInput
        flex={1}
        label={t('password')}
        description={t('passwordHelp')}
        autoComplete="off"
        spellCheck={false}
        rightSection={<Copy value={value} />}
        value={value}
        onChange={({ target }) => onChange(target.value)}
      />
      <Button variant="default" onClick={() => onChange(randomPassword())}>
        {t('generate')}
      </Button>
    </Group>
  );
}

function CreateUser(): ReactNode {
  const form = useForm({ initialValues: { name: '', password: '', isSuper: false } });
  const { name, password, isSuper } = form.values;
  return (
    <Action
      variant="primary"
      icon="plus"
      label={t('createUser')}
      onOpen={() => form.setValues({ name: '', password: randomPassword(), isSuper: false })}
      valid={name !== '' && password !== ''}
      command={['user', 'create', name || 'NAME', ...(isSuper ? ['--type', 'Super'] : [])]}
      run={() =>
        call('POST /access/users', { body: { name, password, type: isSuper ? 'Super' : 'Normal' } })
      }
      done={() => t('userCreated', { name })}
    >
      <TextInput label={common('name')} data-autofocus {...form.getInputProps('name')} />
      <PasswordField value={password} onChange={(value) => form.setFieldValue('password', value)} />
      <Checkbox label={t('superHelp')} {...form.getInputProps('isSuper', { type: 'checkbox' })} />
    </Action>
  );
}

function UserActions({ user }: { user: UserInfo }): ReactNode {
  const { name, enabled } = user;
  const form = useForm({ initialValues: { password: '' } });
  const params = { user: name };
  const otherType = user.type === 'Super' ? 'Normal' : 'Super';
  const change = (body: { password?: string; enabled?: boolean; type?: UserInfo['type'] }) => ({
    variant: 'row' as const,
    run: () => call('PATCH /access/users/:user', { params, body }),
    done: () => t('userSaved', { name }),
  });
  const titled = (label: string) => ({ label, title: `${label}: ${name}` });
  return (
    <div className="row">
      {user.type === 'Normal' && <Grant user={name} />}
      <Action
        {...titled(t('password'))}
        {...change({ password: form.values.password })}
        confirmLabel={common('save')}
        onOpen={() => form.setValues({ password: randomPassword() })}
        valid={form.values.password !== ''}
        command={['user', 'password', name]}
      >
        <PasswordField
          value={form.values.password}
          onChange={(password) => form.setValues({ password })}
        />
        <Notice tone="warn">{t('newPasswordHelp')}</Notice>
      </Action>
      <Action
        {...titled(t(`make${otherType}`))}
        {...change({ type: otherType })}
        description={t(otherType === 'Super' ? 'superHelp' : 'normalHelp')}
        command={['user', 'update', name, '--type', otherType]}
      />
      <Action
        {...titled(t(enabled ? 'disable' : 'enable'))}
        {...change({ enabled: !enabled })}
        description={t('disableHelp')}
        command={['user', enabled ? 'disable' : 'enable', name]}
      />
      <Action
        {...titled(common('delete'))}
        variant="row"
        danger
        confirmName={name}
        command={['user', 'delete', name]}
        preview={() => preview('DELETE /access/users/:user', { params })}
        renderPreview={({ acl }) => t('deletePreview', { count: acl.length })}
        run={() => call('DELETE /access/users/:user', { params })}
        done={() => t('userDeleted', { name })}
      />
    </div>
  );
}

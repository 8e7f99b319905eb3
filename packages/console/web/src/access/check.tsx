import { Button, Group, NativeSelect, TextInput } from '@mantine/core';
import { useForm } from '@mantine/form';
import type { AclAction } from '@raftmq/client';
import type { ReactNode } from 'react';
import { Command, Loaded, Panel, useApi, useUrlState, Verdict } from '../ui/index.js';
import { ACTIONS, entryText, UserField } from './acls.js';
import { t } from './texts.js';

/** Explains a decision. The request is in the URL, so the explanation can be shared. */
export function Check(): ReactNode {
  const [url, setUrl] = useUrlState({ user: '', resource: '', action: 'Pub', ip: '' });
  const form = useForm({ initialValues: url });
  const { user, resource, action, ip } = url;
  const enabled = user !== '' && resource !== '';
  const body = {
    user,
    entries: [{ resource, actions: [action as AclAction] }],
    sourceIp: ip || undefined,
  };
  const query = useApi('POST /access/check', { body }, { enabled, refreshMs: 5_000 });
  const command = ['acl', 'check', user, '--resource', resource, '--actions', action];
  return (
    <>
      <Panel title={t('checkTitle')} description={t('resourceHelp')}>
        <form onSubmit={form.onSubmit(setUrl)}>
          <Group align="flex-end">
            <UserField
              value={form.values.user}
              onChange={(name) => form.setValues({ user: name })}
            />
            <NativeSelect
              label={t('action')}
              data={[...ACTIONS]}
              {...form.getInputProps('action')}
            />
            <TextInput
              label={t('resource')}
              placeholder="Topic:orders"
              {...form.getInputProps('resource')}
            />
            <TextInput label={t('sourceIp')} {...form.getInputProps('ip')} />
            <Button type="submit" disabled={form.values.user === '' || form.values.resource === ''}>
              {t('checkButton')}
            </Button>
          </Group>
        </form>
      </Panel>
      {enabled && (
        <>
          <Loaded query={query}>
            {({ allowed, checks }) => (
              <Verdict tone={allowed ? 'good' : 'bad'} title={t(allowed ? 'allowed' : 'refused')}>
                {checks.map(({ reason, entry }, i) => (
                  <div key={i}>
                    {reason}
                    {entry && <div className="description">{entryText(entry)}</div>}
                  </div>
                ))}
              </Verdict>
            )}
          </Loaded>
          <Command args={[...command, ...(ip === '' ? [] : ['--source-ip', ip])]} />
        </>
      )}
    </>
  );
}

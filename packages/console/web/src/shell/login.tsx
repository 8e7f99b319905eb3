import { Button, Stack, TextInput } from '@mantine/core';
import { useForm } from '@mantine/form';
import { useDocumentTitle } from '@mantine/hooks';
import { useMutation } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { call, Notice, Panel, statusOf } from '../ui/index.js';
import logo from './logo.svg';
import { Preferences } from './preferences.js';
import { t } from './texts.js';

function failureText(error: Error): string {
  const status = statusOf(error);
  if (status === 401) return t('loginFailed');
  if (status === 429) return t('loginLimited');
  return status === 503 ? t('loginUnavailable', { reason: error.message }) : error.message;
}

/** Replaces whichever page was requested, so that the URL survives the login. */
export function LoginPage({ onLogin }: { onLogin: () => Promise<unknown> }): ReactNode {
  useDocumentTitle(t('loginTitle'));
  const form = useForm({ initialValues: { user: '', password: '' } });
  const login = useMutation({
    mutationFn: () => call('POST /session', { body: form.values }),
    onSuccess: () => onLogin(),
    gcTime: 0,
  });
  return (
    <main className="login">
      <img src={logo} alt="" width={48} height={48} />
      <h1>{t('loginTitle')}</h1>
      <Panel>
        <form onSubmit={form.onSubmit(() => login.mutate())}>
          <Stack>
            <div className="description">{t('loginHelp')}</div>
            <TextInput
              label={t('user')}
              autoComplete="username"
              autoCapitalize="off"
              autoFocus
              required
              withAsterisk={false}
              {...form.getInputProps('user')}
            />
            <TextInput
              label={t('password')}
              type="password"
              autoComplete="current-password"
              required
              withAsterisk={false}
              {...form.getInputProps('password')}
            />
            {login.isError && <Notice tone="bad">{failureText(login.error)}</Notice>}
            <Button type="submit" loading={login.isPending}>
              {t('logIn')}
            </Button>
          </Stack>
        </form>
      </Panel>
      <div className="row">
        <Preferences />
      </div>
    </main>
  );
}

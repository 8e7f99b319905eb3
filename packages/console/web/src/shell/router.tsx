import { Button } from '@mantine/core';
import { createRootRoute, createRoute, createRouter, type AnyRouter } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { AppLink, Empty, links, Page, type Routes } from '../ui/index.js';
import { Frame } from './frame.js';
import { t } from './texts.js';

function NoPage(): ReactNode {
  return (
    <Page title={t('noPage')}>
      <AppLink link={links.overview()}>{t('toOverview')}</AppLink>
    </Page>
  );
}

function Crashed({ error }: { error: unknown }): ReactNode {
  const reload = <Button onClick={() => location.reload()}>{t('reload')}</Button>;
  return (
    <Empty icon="bad" tone="bad" title={t('crashed')} action={reload}>
      {String(error)}
    </Empty>
  );
}

function stringifySearch(search: Record<string, string | undefined>): string {
  const entries = Object.entries(search).filter(
    (entry): entry is [string, string] => entry[1] !== undefined,
  );
  return entries.length === 0 ? '' : `?${new URLSearchParams(entries).toString()}`;
}

export function createPageRouter(routes: Routes): AnyRouter {
  const root = createRootRoute({ component: Frame });
  const pages = Object.entries(routes).map(([path, component]) =>
    createRoute({ getParentRoute: () => root, path, component }),
  );
  return createRouter({
    routeTree: root.addChildren(pages),
    basepath: new URL(document.baseURI).pathname,
    // The default parses values as JSON, which would round a key of 19 digits.
    parseSearch: (text) => Object.fromEntries(new URLSearchParams(text)),
    stringifySearch,
    // Form state must not carry over from one topic or group to the next.
    defaultRemountDeps: ({ params }) => params,
    defaultNotFoundComponent: NoPage,
    defaultErrorComponent: Crashed,
  });
}

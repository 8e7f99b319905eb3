import { createTheme, MantineProvider } from '@mantine/core';
import { MutationCache, QueryCache, QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { RouterProvider, type AnyRouter } from '@tanstack/react-router';
import { useEffect, type ReactNode } from 'react';
import { Loaded, SessionContext, statusOf, Toasts, useApi, useLanguage } from '../ui/index.js';
import { LoginPage } from './login.js';

const SESSION_REFRESH_MS = 15_000;

const theme = createTheme({
  primaryColor: 'brand',
  primaryShade: 7,
  colors: {
    brand: [
      '#f0fdfa',
      '#ccfbf1',
      '#99f6e4',
      '#5eead4',
      '#2dd4bf',
      '#14b8a6',
      '#0d9488',
      '#0f766e',
      '#115e59',
      '#134e4a',
    ],
    red: [
      '#fef2f2',
      '#fee2e2',
      '#fecaca',
      '#fca5a5',
      '#f87171',
      '#ef4444',
      '#c62222',
      '#b91c1c',
      '#991b1b',
      '#7f1d1d',
    ],
    dark: [
      '#e2e8f0',
      '#c3ccd9',
      '#9aa6b8',
      '#6b778a',
      '#323d4e',
      '#273142',
      '#1b2330',
      '#141b26',
      '#0d131c',
      '#090e15',
    ],
  },
  fontFamily:
    'Inter, system-ui, -apple-system, "Segoe UI", Roboto, "PingFang SC", "Microsoft YaHei", "Noto Sans CJK SC", sans-serif',
  defaultRadius: 'md',
  cursorType: 'pointer',
  respectReducedMotion: true,
});

// The content security policy admits only style elements that carry the page's nonce. Mantine
// takes it as a property, and the scroll lock of its dialogs reads this global.
const nonce = document.querySelector<HTMLElement>('meta[name=csp-nonce]')?.nonce ?? '';
Object.assign(globalThis, { __webpack_nonce__: nonce });

const isSessionQuery = ({ queryKey }: { queryKey: readonly unknown[] }): boolean =>
  String(queryKey[0]).includes('GET /session');

/** A 401 means that the session has ended. Reading it again brings up the login page. */
function onError(error: Error): void {
  if (statusOf(error) === 401) void queries.invalidateQueries({ predicate: isSessionQuery });
}

const queries = new QueryClient({
  queryCache: new QueryCache({ onError }),
  mutationCache: new MutationCache({ onError }),
  // Polling is the retry. The console is often on loopback, so being offline stops nothing.
  defaultOptions: {
    queries: { retry: false, networkMode: 'always', gcTime: 60_000 },
    mutations: { networkMode: 'always' },
  },
});

function Gate({ router }: { router: AnyRouter }): ReactNode {
  useLanguage();
  const query = useApi('GET /session', {}, { refreshMs: SESSION_REFRESH_MS });
  const session = query.data;
  const needsLogin = session !== undefined && session.loginRequired && session.user === null;
  // The next user must not see what was loaded for the previous one.
  useEffect(() => {
    if (needsLogin) queries.removeQueries({ predicate: (one) => !isSessionQuery(one) });
  }, [needsLogin]);
  if (session === undefined)
    return (
      <main className="login">
        <Loaded query={query}>{() => null}</Loaded>
      </main>
    );
  if (needsLogin) return <LoginPage onLogin={query.refetch} />;
  return (
    <SessionContext value={session}>
      <RouterProvider router={router} />
    </SessionContext>
  );
}

export function App({ router }: { router: AnyRouter }): ReactNode {
  return (
    <MantineProvider theme={theme} defaultColorScheme="auto" getStyleNonce={() => nonce}>
      <QueryClientProvider client={queries}>
        <Gate router={router} />
        <Toasts />
      </QueryClientProvider>
    </MantineProvider>
  );
}

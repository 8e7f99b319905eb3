import { ActionIcon, Button, Menu } from '@mantine/core';
import { useQueryClient } from '@tanstack/react-query';
import { Link, Outlet, useLocation } from '@tanstack/react-router';
import { useEffect, useRef, useState, useSyncExternalStore, type ReactNode } from 'react';
import { call, Icon, links, Status, statusOf, useLanguage, useSession } from '../ui/index.js';
import logo from './logo.svg';
import { navigationFor } from './navigation.js';
import { Preferences } from './preferences.js';
import { Search } from './search.js';
import { t } from './texts.js';

/** The sidebar and the top bar around the current page. */
export function Frame(): ReactNode {
  const language = useLanguage();
  const session = useSession();
  const path = useLocation({ select: ({ pathname }) => pathname });
  const [isMenuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const firstPath = useRef<string>(path);
  // After a navigation, the keyboard and screen readers continue in the new page.
  useEffect(() => {
    if (path === firstPath.current) return;
    firstPath.current = '';
    if (!main.current?.contains(document.activeElement))
      main.current?.focus({ preventScroll: true });
  }, [path]);
  return (
    <div className="frame">
      <header className="top-bar">
        <button className="skip" onClick={() => main.current?.focus()}>
          {t('skip')}
        </button>
        <ActionIcon
          className="menu-button"
          variant="default"
          size={36}
          aria-label={t('menu')}
          aria-expanded={isMenuOpen}
          onClick={() => setMenuOpen(!isMenuOpen)}
        >
          <Icon name={isMenuOpen ? 'close' : 'menu'} />
        </ActionIcon>
        <Search />
        <div className="row">
          {session.readOnly && <Status tone="info">{t('readOnly')}</Status>}
          <Connection />
          <Preferences />
          {session.user && <UserMenu name={session.user.name} />}
        </div>
      </header>
      <nav className="sidebar" aria-label={t('navigation')} data-open={isMenuOpen || undefined}>
        <div className="brand">
          <img src={logo} alt="" width={28} height={28} />
          RaftMQ
        </div>
        {navigationFor(session).map(({ title, pages }) => (
          <div key={title}>
            {title && <div className="sidebar-title">{t(title)}</div>}
            {pages.map(([name, icon]) => (
              <Link
                key={name}
                {...links[name]()}
                activeOptions={{ exact: name === 'overview', includeSearch: false }}
                onClick={() => setMenuOpen(false)}
              >
                <Icon name={icon} size={18} />
                {t(name)}
              </Link>
            ))}
          </div>
        ))}
        <div className="sidebar-footer">v{session.version}</div>
      </nav>
      <main ref={main} tabIndex={-1}>
        <Outlet key={language} />
      </main>
    </div>
  );
}

/** Whether the data on the page is current, according to the page's own requests. */
function Connection(): ReactNode {
  const cache = useQueryClient().getQueryCache();
  const state = useSyncExternalStore(
    (listener) => cache.subscribe(() => queueMicrotask(listener)),
    () => {
      const active = cache.findAll({ type: 'active' }).map((query) => query.state);
      const newestSuccess = Math.max(0, ...active.map(({ dataUpdatedAt }) => dataUpdatedAt));
      if (active.some((one) => statusOf(one.error) === 0 && one.errorUpdatedAt > newestSuccess))
        return 'consoleDown';
      return active.some(({ error }) => statusOf(error) === 503) ? 'clusterDown' : 'live';
    },
  );
  return (
    <span role="status" className="connection" data-state={state}>
      <Status tone={state === 'live' ? 'good' : 'bad'}>{t(state)}</Status>
    </span>
  );
}

function UserMenu({ name }: { name: string }): ReactNode {
  // Loading the page again also drops everything that was cached for this user.
  const logOut = (): void => void call('DELETE /session').finally(() => location.reload());
  return (
    <Menu position="bottom-end">
      <Menu.Target>
        <Button variant="default" size="xs" maw={180} leftSection={<Icon name="user" />}>
          {name}
        </Button>
      </Menu.Target>
      <Menu.Dropdown>
        <Menu.Item onClick={logOut}>{t('logOut')}</Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}

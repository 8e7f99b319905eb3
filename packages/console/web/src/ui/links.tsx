/* The URL of every page. */
import { Link, useNavigate } from '@tanstack/react-router';
import type { ReactNode } from 'react';

type Search = Readonly<Record<string, string | undefined>>;

/** The pages of one area by path. `$name` is a parameter. */
export type Routes = Readonly<Record<string, () => ReactNode>>;

export interface PageLink {
  readonly to: string;
  readonly params: Readonly<Record<string, string>>;
  readonly search: Search;
}

const page =
  (to: string) =>
  (search: Search = {}): PageLink => ({ to, params: {}, search });

const detail =
  (list: string, param: string) =>
  (name: string, search: Search = {}): PageLink => ({
    to: `${list}/$${param}`,
    params: { [param]: name },
    search,
  });

export const links = {
  overview: page('/'),
  cluster: page('/cluster'),
  topics: page('/topics'),
  topic: detail('/topics', 'topic'),
  groups: page('/groups'),
  group: detail('/groups', 'group'),
  clients: page('/clients'),
  messages: page('/messages'),
  message: detail('/messages', 'id'),
  deadLetters: page('/dead-letters'),
  delayed: page('/delayed'),
  transactions: page('/transactions'),
  settings: page('/settings'),
  access: page('/access'),
};

/** Returns a function that opens a page. */
export function useGo(): (link: PageLink) => void {
  const navigate = useNavigate();
  return (link) => void navigate(link);
}

export function AppLink(props: {
  link: PageLink;
  className?: string;
  children: ReactNode;
}): ReactNode {
  return (
    <Link {...props.link} className={props.className ?? 'link'} activeOptions={{ exact: true }}>
      {props.children}
    </Link>
  );
}

export function TopicLink({ name }: { name: string }): ReactNode {
  return <AppLink link={links.topic(name)}>{name}</AppLink>;
}

export function GroupLink({ name }: { name: string }): ReactNode {
  return <AppLink link={links.group(name)}>{name}</AppLink>;
}

export function MessageLink({ id, topic }: { id: string; topic?: string | undefined }): ReactNode {
  return (
    <AppLink link={links.message(id, { topic })} className="link mono">
      {id}
    </AppLink>
  );
}

/* What the lists of messages, dead letters, delayed messages and transactions share. */
import { Autocomplete, Button, Stack } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useInfiniteQuery, type UseQueryResult } from '@tanstack/react-query';
import { useEffect, useState, type ReactNode } from 'react';
import {
  AppLink,
  Command,
  common,
  Icon,
  links,
  statusOf,
  useApi,
  type CommandArgs,
  type TableState,
} from '../ui/index.js';
import './styles.css';
import { t } from './texts.js';

/** For a table that shows all of its rows, in their order. */
export const ALL_ROWS: TableState = {
  sort: '',
  descending: false,
  page: 1,
  limit: Number.MAX_SAFE_INTEGER,
  offset: 0,
  setSort: () => {},
  setPage: () => {},
};

const UNITS_MS = { m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Parses a duration in a URL, such as `15m`. */
export function durationMs(text: string): number | undefined {
  const match = /^(\d{1,4})([mhd])$/.exec(text);
  return match ? Number(match[1]) * UNITS_MS[match[2] as keyof typeof UNITS_MS] : undefined;
}

/** Parses a time in a URL: a duration before now, or Unix milliseconds. */
export function timeMs(text: string): number | undefined {
  const agoMs = durationMs(text);
  if (agoMs !== undefined) return Math.max(0, Date.now() - agoMs);
  return /^\d{1,14}$/.test(text) ? Number(text) : undefined;
}

export interface Pages<Page> {
  /** For `Loaded`. */
  readonly query: UseQueryResult<readonly Page[]>;
  /** Null after the last page. */
  readonly loadMore: (() => void) | null;
  readonly isLoadingMore: boolean;
}

/** A list that grows by one page at a time. Only a list with one page is refreshed by itself. */
export function usePages<Page>(options: {
  key: readonly unknown[];
  load: (cursor: string | undefined) => Promise<Page>;
  next: (page: Page) => string | null;
  refreshMs?: number;
}): Pages<Page> {
  const query = useInfiniteQuery({
    queryKey: options.key,
    queryFn: ({ pageParam }) => options.load(pageParam),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: options.next,
    select: ({ pages }): readonly Page[] => pages,
    refetchInterval: ({ state }) =>
      (statusOf(state.error) !== 403 &&
        (state.data?.pages.length ?? 1) === 1 &&
        options.refreshMs) ||
      false,
    refetchOnWindowFocus: false,
    gcTime: 0,
  });
  return {
    query,
    loadMore: query.hasNextPage ? () => void query.fetchNextPage() : null,
    isLoadingMore: query.isFetchingNextPage,
  };
}

export function ListFooter(props: {
  summary: string;
  pages?: Pages<unknown>;
  moreLabel?: string;
}): ReactNode {
  const { pages } = props;
  return (
    <div className="list-footer">
      <span className="description" role="status">
        {props.summary}
      </span>
      {pages?.loadMore && (
        <Button variant="default" size="xs" loading={pages.isLoadingMore} onClick={pages.loadMore}>
          {props.moreLabel ?? t('loadMore')}
        </Button>
      )}
    </div>
  );
}

/** The command that prints the same list. */
export function ViewCommand({ args }: { args: CommandArgs }): ReactNode {
  return (
    <Stack gap={0}>
      <div className="caption">{common('command')}</div>
      <Command args={args} />
    </Stack>
  );
}

/** Suggests topics while you type, and reports a name when you pick it, press Enter or leave. */
export function TopicInput(props: {
  value: string;
  onChange: (topic: string) => void;
  placeholder?: string;
  /** Without a visible label, for a toolbar. */
  bare?: boolean;
  required?: boolean;
}): ReactNode {
  const [draft, setDraft] = useState(props.value);
  const [isFocused, setFocused] = useState(false);
  useEffect(() => setDraft(props.value), [props.value]);
  const [filter] = useDebouncedValue(draft === props.value ? '' : draft, 150);
  const topics = useApi(
    'GET /topics',
    { query: { filter, limit: 20, system: filter.startsWith('%') } },
    { refreshMs: false, enabled: isFocused },
  );
  const report = (topic: string): void => {
    if (topic.trim() !== props.value) props.onChange(topic.trim());
  };
  return (
    <Autocomplete
      {...(props.bare ? { 'aria-label': common('topic') } : { label: common('topic') })}
      miw={200}
      required={props.required ?? false}
      placeholder={props.placeholder ?? t('allTopics')}
      leftSection={<Icon name="topic" />}
      data={topics.data?.topics.map(({ name }) => name) ?? []}
      filter={({ options }) => options}
      value={draft}
      onChange={(text) => {
        setDraft(text);
        if (text === '') report('');
      }}
      onOptionSubmit={report}
      onFocus={() => setFocused(true)}
      onBlur={() => {
        setFocused(false);
        report(draft);
      }}
      onKeyDown={({ key, currentTarget }) => {
        if (key === 'Enter' && !currentTarget.getAttribute('aria-activedescendant')) report(draft);
      }}
    />
  );
}

const ID_ENDS_LENGTH = 10;

/** A link to a message that shows only the ends of a long ID. IDs of one client differ at the end. */
export function ShortMessageLink({ id, topic }: { id: string; topic?: string }): ReactNode {
  const text =
    id.length > 2 * ID_ENDS_LENGTH ? `${id.slice(0, 4)}…${id.slice(-ID_ENDS_LENGTH)}` : id;
  return (
    <AppLink link={links.message(id, { topic })} className="link mono whole">
      <span title={id}>{text}</span>
    </AppLink>
  );
}

/** Text that is cut off at the width of its table cell. */
export function OneLine({ text, mono }: { text: string; mono?: boolean }): ReactNode {
  return (
    <div className={mono ? 'one-line mono' : 'one-line'} title={text}>
      {text}
    </div>
  );
}

import { Button, NativeSelect, Stack, TextInput } from '@mantine/core';
import { useEffect, useMemo, useState, type ReactNode } from 'react';
import {
  AppLink,
  call,
  Empty,
  format,
  Icon,
  links,
  Loaded,
  Notice,
  Page,
  Panel,
  PartialResult,
  Status,
  useApi,
  useUrlState,
} from '../ui/index.js';
import { commands } from './commands.js';
import { durationMs, ListFooter, timeMs, TopicInput, usePages, ViewCommand } from './lists.js';
import { MessageTable } from './message-table.js';
import { SendAction } from './send.js';
import { addSkipped, NONE_SKIPPED, Skipped } from './skipped.js';
import { Tail } from './tail.js';
import { t } from './texts.js';

const DEFAULTS = { q: '', topic: '', from: '', through: '', tag: '', sql: '', body: '', live: '' };
type View = typeof DEFAULTS;
type SetView = (changes: Partial<View>) => void;

const RECENT = ['15m', '1h', '6h', '1d', '7d'];

export function MessagesPage(): ReactNode {
  const [view, setView] = useUrlState(DEFAULTS);
  // A new search runs even if its parameters have not changed.
  const [run, setRun] = useState(0);
  const times = useMemo(
    () => ({ fromMs: timeMs(view.from), throughMs: timeMs(view.through) }),
    [view.from, view.through, run],
  );
  const { q, topic } = view;
  return (
    <Page
      title={t('title')}
      description={t('description')}
      actions={<SendAction topic={topic} variant="primary" />}
    >
      <Panel>
        <Filters view={view} setView={setView} onSearch={() => setRun(run + 1)} />
      </Panel>
      {q !== '' && <Found key={run} text={q} topic={topic} />}
      {q === '' && topic !== '' && <Browse key={run} view={view} setView={setView} {...times} />}
      {q === '' && topic === '' && <Start setView={setView} />}
    </Page>
  );
}

function Filters({
  view,
  setView,
  onSearch,
}: {
  view: View;
  setView: SetView;
  onSearch: () => void;
}): ReactNode {
  const { q, tag, sql, body } = view;
  const [draft, setDraft] = useState({ q, tag, sql, body });
  useEffect(() => setDraft({ q, tag, sql, body }), [q, tag, sql, body]);
  const field = (name: keyof typeof draft) => ({
    value: draft[name],
    onChange: ({ target }: { target: HTMLInputElement }) =>
      setDraft({ ...draft, [name]: target.value }),
  });
  return (
    <form
      role="search"
      aria-label={t('title')}
      onSubmit={(event) => {
        event.preventDefault();
        const typed = {
          q: draft.q.trim(),
          tag: draft.tag.trim(),
          sql: draft.sql.trim(),
          body: draft.body.trim(),
        };
        if (typed.q === q && typed.tag === tag && typed.sql === sql && typed.body === body)
          onSearch();
        else setView(typed);
      }}
    >
      <Stack gap="sm">
        <div className="filters">
          <TextInput
            flex="1 1 280px"
            type="search"
            label={t('idOrKey')}
            placeholder={t('idOrKeyHint')}
            leftSection={<Icon name="search" />}
            {...field('q')}
          />
          <TopicInput value={view.topic} onChange={(topic) => setView({ topic })} />
          <Button type="submit" variant="default">
            {t('search')}
          </Button>
        </div>
        {view.topic !== '' && draft.q === '' && (
          <div className="filters">
            {view.live === '' && <TimeRange view={view} setView={setView} />}
            <TextInput w={200} label={t('tag')} placeholder="paid || shipped" {...field('tag')} />
            <TextInput
              flex="1 1 240px"
              label={t('sql')}
              placeholder="amount > 100 AND region = 'EU'"
              {...field('sql')}
            />
            <TextInput
              flex="1 1 240px"
              label={t('bodyFilter')}
              placeholder="customer.id = 7 OR $ CONTAINS 'text'"
              {...field('body')}
            />
          </div>
        )}
      </Stack>
    </form>
  );
}

function TimeRange({ view, setView }: { view: View; setView: SetView }): ReactNode {
  const isCustom = view.through !== '' || (view.from !== '' && !RECENT.includes(view.from));
  const options = [
    { value: '', label: t('anyTime') },
    ...RECENT.map((value) => ({
      value,
      label: t('last', { duration: format.duration(durationMs(value)) }),
    })),
    { value: 'custom', label: t('custom') },
  ];
  const select = (value: string): void =>
    setView(
      value === 'custom'
        ? { from: String(timeMs('1h')), through: String(Date.now()) }
        : { from: value, through: '' },
    );
  const bound = (name: 'from' | 'through'): ReactNode => {
    const ms = timeMs(view[name]);
    return (
      <TextInput
        type="datetime-local"
        step={1}
        label={t(name)}
        defaultValue={ms === undefined ? '' : format.time(ms).replace(' ', 'T')}
        onChange={({ target }) => {
          // The field has whole seconds, and the range includes all of its last second.
          const typedMs = Date.parse(target.value) + (name === 'through' ? 999 : 0);
          if (typedMs > 0) setView({ [name]: String(typedMs) });
        }}
      />
    );
  };
  return (
    <>
      <NativeSelect
        w={170}
        label={t('stored')}
        data={options}
        value={isCustom ? 'custom' : view.from}
        onChange={({ target }) => select(target.value)}
      />
      {isCustom && bound('from')}
      {isCustom && bound('through')}
    </>
  );
}

function Start({ setView }: { setView: SetView }): ReactNode {
  const topics = useApi(
    'GET /topics',
    { query: { sort: 'messages', limit: 6, system: false } },
    { refreshMs: false },
  );
  const choices = topics.data?.topics.map(({ name }) => (
    <Button
      key={name}
      variant="default"
      size="xs"
      leftSection={<Icon name="topic" />}
      onClick={() => setView({ topic: name })}
    >
      {name}
    </Button>
  ));
  return (
    <Panel>
      <Empty icon="search" title={t('start')} action={<div className="row">{choices}</div>}>
        {t('startHelp')}
      </Empty>
    </Panel>
  );
}

function Found({ text, topic }: { text: string; topic: string }): ReactNode {
  const found = useApi('GET /messages', { query: { q: text, topic } }, { refreshMs: false });
  const isPartial = found.data && found.data.missingBytes + found.data.missing.length > 0;
  const empty = isPartial ? (
    <Empty icon="search" title={t('noneFoundYet')}>
      {t('noneFoundYetHelp')}
    </Empty>
  ) : (
    <Empty icon="search" title={t('noneFound', { text })}>
      {t('noneFoundHelp')} <AppLink link={links.delayed({ q: text })}>{t('searchDelayed')}</AppLink>
    </Empty>
  );
  return (
    <>
      <Panel title={t('results')} flush>
        <Loaded query={found}>
          {({ messages, more, missing, missingBytes }) => (
            <>
              <PartialResult unavailable={missing} />
              {missingBytes > 0 && (
                <Notice tone="warn">{t('indexing', { size: format.bytes(missingBytes) })}</Notice>
              )}
              <MessageTable messages={messages} withTopic empty={empty} />
              {messages.length > 0 && (
                <ListFooter summary={t(more ? 'foundMore' : 'found', { count: messages.length })} />
              )}
            </>
          )}
        </Loaded>
      </Panel>
      <ViewCommand args={commands.search(text, topic)} />
    </>
  );
}

interface Scope {
  view: View;
  fromMs: number | undefined;
  throughMs: number | undefined;
}

function Browse({ setView, ...scope }: Scope & { setView: SetView }): ReactNode {
  const { view } = scope;
  const isLive = view.live !== '';
  const toggle = (
    <>
      {isLive && <Status tone="good">{t('live')}</Status>}
      <Button
        variant="default"
        size="xs"
        leftSection={<Icon name={isLive ? 'pause' : 'play'} />}
        onClick={() => setView({ live: isLive ? '' : '1' })}
      >
        {t(isLive ? 'stopTail' : 'liveTail')}
      </Button>
    </>
  );
  return (
    <>
      <Panel title={t(isLive ? 'newIn' : 'newestIn', { topic: view.topic })} actions={toggle} flush>
        {isLive ? <Tail {...view} /> : <Scan {...scope} setView={setView} />}
      </Panel>
      <ViewCommand args={isLive ? commands.tail(view) : commands.list({ ...view, ...scope })} />
    </>
  );
}

function NoMessages({
  reason,
  view: { sql, body },
  setView,
}: {
  reason: 'noMatchYet' | 'noMatch' | 'noneInRange' | 'emptyTopic';
  view: View;
  setView: SetView;
}): ReactNode {
  const readsOnlyProperties = reason.startsWith('noMatch') && sql !== '' && body === '';
  const action = readsOnlyProperties && (
    <Button variant="default" mt="xs" onClick={() => setView({ sql: '', body: sql })}>
      {t('searchBodies')}
    </Button>
  );
  return (
    <Empty icon="message" title={t(reason)} action={action}>
      {t(reason === 'noMatch' && body !== '' ? 'bodyFilterHelp' : `${reason}Help`)}{' '}
      {readsOnlyProperties && t('onlyProperties')}
    </Empty>
  );
}

function Scan({ view, setView, fromMs, throughMs }: Scope & { setView: SetView }): ReactNode {
  const { topic, tag, sql, body } = view;
  const query = { tag, sql, body, fromMs, throughMs };
  const pages = usePages({
    key: ['scan', topic, query],
    load: (cursor) =>
      call('GET /topics/:topic/messages', { params: { topic }, query: { ...query, cursor } }),
    next: (page) => (page.remaining > 0 ? page.nextCursor : null),
  });
  const isFiltered = tag !== '' || sql !== '' || body !== '';
  return (
    <Loaded query={pages.query}>
      {(loaded) => {
        const { remaining, missing } = loaded.at(-1)!;
        const messages = loaded
          .flatMap((page) => page.messages)
          .sort((a, b) => b.storeTimestamp - a.storeTimestamp);
        const scanned = loaded.reduce((total, page) => total + page.scanned, 0);
        const counts = {
          count: messages.length,
          scanned: format.count(scanned),
          total: format.count(scanned + remaining),
        };
        const emptyReason =
          remaining > 0
            ? 'noMatchYet'
            : scanned > 0
              ? 'noMatch'
              : (fromMs ?? throughMs)
                ? 'noneInRange'
                : 'emptyTopic';
        return (
          <>
            <PartialResult unavailable={missing} />
            <Skipped {...loaded.map((page) => page.skipped).reduce(addSkipped, NONE_SKIPPED)} />
            <MessageTable
              messages={messages}
              empty={<NoMessages reason={emptyReason} view={view} setView={setView} />}
            />
            {scanned > 0 && (
              <ListFooter
                summary={t(isFiltered ? 'matched' : 'shown', counts)}
                pages={pages}
                moreLabel={t(isFiltered ? 'scanMore' : 'loadMore')}
              />
            )}
          </>
        );
      }}
    </Loaded>
  );
}

/* The parts of a page, from the outside in. */
import { Tabs, TextInput } from '@mantine/core';
import { useDebouncedCallback, useDocumentTitle } from '@mantine/hooks';
import { useNavigate } from '@tanstack/react-router';
import { useEffect, useState, type ReactNode } from 'react';
import { format, type Measure } from './format.js';
import { Icon, type IconName } from './icon.js';
import { AppLink, type PageLink } from './links.js';
import { common } from './texts.js';
import { useUrlState } from './url.js';
import type { Tone } from './values.js';

export function Page(props: {
  title: string;
  description?: ReactNode;
  /** The list that a detail page belongs to. */
  parent?: { label: string; link: PageLink };
  badges?: ReactNode;
  actions?: ReactNode;
  children?: ReactNode;
}): ReactNode {
  useDocumentTitle(`${props.title} · RaftMQ`);
  return (
    <div className="page">
      <div className="page-header">
        <div>
          {props.parent && (
            <nav className="breadcrumb" aria-label={common('breadcrumb')}>
              <AppLink link={props.parent.link}>{props.parent.label}</AppLink>
              <Icon name="right" size={12} />
            </nav>
          )}
          <div className="row">
            <h1>{props.title}</h1>
            {props.badges}
          </div>
          {props.description && <div className="description">{props.description}</div>}
        </div>
        <div className="row">{props.actions}</div>
      </div>
      {props.children}
    </div>
  );
}

/** A card. With `flush`, the content reaches its edges, as a table should. */
export function Panel(props: {
  title?: ReactNode;
  description?: ReactNode;
  actions?: ReactNode;
  flush?: boolean;
  children: ReactNode;
}): ReactNode {
  return (
    <section className="panel">
      {(props.title ?? props.actions) && (
        <div className="panel-header">
          {props.title && (
            <div>
              <h2>{props.title}</h2>
              {props.description && <div className="description">{props.description}</div>}
            </div>
          )}
          <div className="row">{props.actions}</div>
        </div>
      )}
      <div className="panel-body" data-flush={props.flush || undefined}>
        {props.children}
      </div>
    </section>
  );
}

/** Panels side by side, or stacked on a narrow screen. */
export function Columns({ children }: { children: ReactNode }): ReactNode {
  return <div className="columns">{children}</div>;
}

/** The page's main conclusion, in one sentence. */
export function Verdict(props: {
  tone: Tone;
  title: ReactNode;
  actions?: ReactNode;
  children?: ReactNode;
}): ReactNode {
  return (
    <div className="verdict" data-tone={props.tone}>
      <Icon name={props.tone} size={24} />
      <div className="verdict-text">
        <div className="verdict-title">{props.title}</div>
        {props.children}
      </div>
      {props.actions && <div className="row">{props.actions}</div>}
    </div>
  );
}

export function Stats({ children }: { children: ReactNode }): ReactNode {
  return <div className="stats">{children}</div>;
}

export function Stat(props: {
  label: string;
  value: ReactNode;
  hint?: ReactNode;
  /** Recent values, oldest first. */
  trend?: readonly Measure[] | undefined;
  /** Takes the place of the trend. */
  trailing?: ReactNode;
  tone?: Tone | undefined;
  link?: PageLink;
}): ReactNode {
  const content = (
    <>
      <div className="stat-label">
        {props.label}
        {props.link && <Icon name="right" size={12} />}
      </div>
      <div className="stat-figure" data-tone={props.tone}>
        <div className="stat-value">{props.value}</div>
        {props.trend ? <Sparkline values={props.trend} /> : props.trailing}
      </div>
      {props.hint && <div className="stat-hint">{props.hint}</div>}
    </>
  );
  if (props.link === undefined) return <div className="stat">{content}</div>;
  return (
    <AppLink link={props.link} className="stat">
      {content}
    </AppLink>
  );
}

const SPARKLINE_POINTS = 60;

/** The shape of the latest values. Unknown values leave a gap. */
export function Sparkline({ values }: { values: readonly Measure[] }): ReactNode {
  const recent = values.slice(-SPARKLINE_POINTS);
  const max = Math.max(...recent.map((value) => value ?? 0)) || 1;
  const steps = recent.map((value, i) =>
    typeof value === 'number'
      ? `${typeof recent[i - 1] === 'number' ? 'L' : 'M'}${i} ${(23 - (22 * value) / max).toFixed(1)}`
      : '',
  );
  const viewBox = `0 0 ${Math.max(1, recent.length - 1)} 24`;
  return (
    <svg className="sparkline" viewBox={viewBox} preserveAspectRatio="none" aria-hidden>
      <path d={steps.join('')} />
    </svg>
  );
}

/** Labels with their values. Items that are false are left out. */
export function Facts(props: {
  /** A `wide` item takes a whole row. */
  items: readonly (readonly [label: string, value: ReactNode, width?: 'wide'] | false)[];
}): ReactNode {
  return (
    <dl className="facts">
      {props.items.map(
        (item, i) =>
          item && (
            <div key={i} data-width={item[2]}>
              <dt>{item[0]}</dt>
              <dd>{item[1]}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

export interface TimelineItem {
  readonly title: ReactNode;
  readonly time?: ReactNode;
  readonly detail?: ReactNode;
  readonly tone?: Tone;
  readonly icon?: IconName;
}

export function Timeline({ items }: { items: readonly TimelineItem[] }): ReactNode {
  return (
    <ol className="timeline">
      {items.map(({ title, time, detail, tone = 'neutral', icon = tone }, i) => (
        <li key={i}>
          <span className="timeline-mark" data-tone={tone}>
            <Icon name={icon} />
          </span>
          <div>
            <div className="timeline-head">
              <span className="timeline-title">{title}</span>
              <span className="description">{time}</span>
            </div>
            {detail && <div className="description">{detail}</div>}
          </div>
        </li>
      ))}
    </ol>
  );
}

/** Tabs whose selection is `?tab=`. Changing the tab clears the rest of the query, except `keep`. */
export function UrlTabs(props: {
  tabs: readonly { id: string; label: string; count?: Measure; content: ReactNode }[];
  keep?: readonly string[];
}): ReactNode {
  const [url] = useUrlState({ tab: '' });
  const navigate = useNavigate();
  const current = props.tabs.find(({ id }) => id === url.tab) ?? props.tabs[0]!;
  const select = (tab: string | null): void =>
    void navigate({
      to: '.',
      search: (search: Record<string, string>) => ({
        ...Object.fromEntries((props.keep ?? []).map((name) => [name, search[name]])),
        tab,
      }),
      resetScroll: false,
    });
  return (
    <Tabs value={current.id} onChange={select} keepMounted={false}>
      <Tabs.List>
        {props.tabs.map(({ id, label, count }) => (
          <Tabs.Tab key={id} value={id}>
            {label}
            {typeof count === 'number' && <span className="tab-count">{format.count(count)}</span>}
          </Tabs.Tab>
        ))}
      </Tabs.List>
      {props.tabs.map(({ id, content }) => (
        <Tabs.Panel key={id} value={id} pt="md">
          {id === current.id && <div className="page">{content}</div>}
        </Tabs.Panel>
      ))}
    </Tabs>
  );
}

/** A search field that reports its text after a pause in typing. */
export function FilterInput(props: {
  label?: string;
  value: string;
  onChange: (value: string) => void;
}): ReactNode {
  const { label = common('filter'), value, onChange } = props;
  const [draft, setDraft] = useState<string | null>(null);
  const report = useDebouncedCallback(onChange, 200);
  useEffect(() => setDraft((text) => (text === value ? null : text)), [value, draft]);
  return (
    <TextInput
      type="search"
      w={300}
      maw="100%"
      aria-label={label}
      placeholder={label}
      leftSection={<Icon name="search" />}
      value={draft ?? value}
      onChange={({ target }) => {
        setDraft(target.value);
        report(target.value);
      }}
    />
  );
}

/* What a view shows instead of, or above, its data. */
import { Button, Skeleton } from '@mantine/core';
import type { UseQueryResult } from '@tanstack/react-query';
import { useRef, type ReactNode } from 'react';
import { statusOf } from './api.js';
import type { CommandArgs } from './command-line.js';
import { format } from './format.js';
import { Icon, type IconName } from './icon.js';
import { AppLink, links } from './links.js';
import { common } from './texts.js';
import { Command, type Tone } from './values.js';

/** Says why there is nothing to show, and what to do next. */
export function Empty(props: {
  title: string;
  icon?: IconName;
  tone?: Tone;
  command?: CommandArgs;
  action?: ReactNode;
  children?: ReactNode;
}): ReactNode {
  return (
    <div className="empty">
      <span className="empty-mark" data-tone={props.tone ?? 'neutral'}>
        <Icon name={props.icon ?? 'empty'} size={22} />
      </span>
      <div className="empty-title">{props.title}</div>
      {props.children && <div className="description">{props.children}</div>}
      {props.command && <Command args={props.command} />}
      {props.action}
    </div>
  );
}

/** A short remark above the content. */
export function Notice(props: { tone: Tone; title?: string; children: ReactNode }): ReactNode {
  return (
    <div className="notice" data-tone={props.tone} role={props.tone === 'bad' ? 'alert' : 'status'}>
      <Icon name={props.tone} size={18} />
      <div>
        {props.title && <strong>{props.title}</strong>}
        <div>{props.children}</div>
      </div>
    </div>
  );
}

export function Loading(): ReactNode {
  return (
    <div className="loading" role="status" aria-busy aria-label={common('loading')}>
      {['40%', '100%', '85%', '65%'].map((width) => (
        <Skeleton key={width} height={14} width={width} />
      ))}
    </div>
  );
}

function Failure({ error, retry }: { error: Error; retry: () => void }): ReactNode {
  if (statusOf(error) === 403)
    return (
      <Empty icon="lock" title={common('forbidden')}>
        <div>{error.message}</div>
        {common('forbiddenHelp')}
      </Empty>
    );
  if (statusOf(error) === 404)
    return (
      <Empty icon="search" title={common('notFound')}>
        {error.message}
      </Empty>
    );
  const action = (
    <Button variant="default" onClick={retry}>
      {common('retry')}
    </Button>
  );
  return (
    <Empty icon="bad" tone="bad" title={common('failed')} action={action}>
      {error.message}
    </Empty>
  );
}

/** Renders the data of a query. After a failed update, the last data stays, marked as stale. */
export function Loaded<T>(props: {
  query: UseQueryResult<T>;
  children: (data: T) => ReactNode;
}): ReactNode {
  const { data, error, dataUpdatedAt, refetch } = props.query;
  // Without data, each new attempt clears the error. Keeping the last one avoids flicker.
  const lastError = useRef(error);
  if (error !== null || !props.query.isFetched || data !== undefined) lastError.current = error;
  const failure = lastError.current;
  if (failure !== null && (data === undefined || [403, 404].includes(statusOf(failure) ?? 0)))
    return <Failure error={failure} retry={() => void refetch()} />;
  if (data === undefined) return <Loading />;
  return (
    <>
      {error !== null && (
        <Notice tone="warn" title={common('stale', { time: format.clock(dataUpdatedAt) })}>
          {error.message}
        </Notice>
      )}
      {props.children(data)}
    </>
  );
}

/** Names the broker groups whose data is missing. Renders nothing if there are none. */
export function PartialResult(props: {
  unavailable: readonly (string | { readonly brokerGroup: string })[] | undefined;
}): ReactNode {
  const names = (props.unavailable ?? []).map((one) =>
    typeof one === 'string' ? one : one.brokerGroup,
  );
  if (names.length === 0) return null;
  return (
    <Notice tone="warn" title={common('partial')}>
      {common('partialHelp', { count: names.length, names: names.join(', ') })}{' '}
      <AppLink link={links.cluster()}>{common('seeCluster')}</AppLink>
    </Notice>
  );
}

/** Shows the server's messages about replicas that did not respond, if there are any. */
export function Warnings({
  warnings = [],
}: {
  warnings: readonly string[] | undefined;
}): ReactNode {
  if (warnings.length === 0) return null;
  return (
    <Notice tone="warn" title={common('partial')}>
      {warnings.map((warning) => (
        <div key={warning}>{warning}</div>
      ))}
    </Notice>
  );
}

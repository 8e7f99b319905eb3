import { Button, Checkbox, NativeSelect, UnstyledButton } from '@mantine/core';
import { useEffect, useMemo, useState, type ReactNode } from 'react';
import { commands } from '../messages/commands.js';
import {
  ALL_ROWS,
  durationMs,
  ListFooter,
  OneLine,
  ShortMessageLink,
  timeMs,
  TopicInput,
  usePages,
  ViewCommand,
} from '../messages/lists.js';
import { t as messages } from '../messages/texts.js';
import {
  AppLink,
  call,
  common,
  Count,
  DataTable,
  Empty,
  format,
  links,
  Loaded,
  Meter,
  Page,
  Panel,
  PartialResult,
  Status,
  Time,
  TopicLink,
  useApi,
  useUrlState,
  type Response,
} from '../ui/index.js';
import { DiscardAction, ExportAction, ResendAction, type Letter } from './actions.js';
import { t } from './texts.js';

type Reasons = Response<'GET /dead-letters/:group/reasons'>;

const DEFAULTS = { reason: '', topic: '', from: '', through: '', resent: '' };
type View = typeof DEFAULTS;
type SetView = (changes: Partial<View>) => void;

const AGES = ['1h', '1d', '7d'];
const REASONS_SHOWN = 5;

/** The broker's own reasons are translated. Any other text comes from the consumer. */
function reasonText(reason: string): string {
  if (
    reason === 'attempts used up' ||
    reason === 'rejected by the consumer' ||
    reason === 'skipped by an operator' ||
    reason === 'subscriptions differ'
  )
    return t(reason);
  return reason || t('noReason');
}

const letterId = ({ brokerGroup, queueOffset, messageId }: Letter): string =>
  `${brokerGroup}/${queueOffset}/${messageId}`;

export function GroupLetters({ group }: { group: string }): ReactNode {
  const [view, setView] = useUrlState(DEFAULTS);
  const { reason, topic, from, through } = view;
  const waitingOnly = view.resent === '';
  const conditions = useMemo(
    () => ({ reason, topic, fromMs: timeMs(from), throughMs: timeMs(through) }),
    [reason, topic, from, through],
  );
  const reasons = useApi(
    'GET /dead-letters/:group/reasons',
    { params: { group } },
    { refreshMs: 10_000 },
  );
  const pages = usePages({
    key: ['dead letters', group, conditions, waitingOnly],
    load: (cursor) =>
      call('GET /dead-letters/:group', {
        params: { group },
        query: { ...conditions, waitingOnly, cursor },
      }),
    next: (page) => page.nextCursor,
    refreshMs: 5_000,
  });
  // The selection keeps its letters when a refresh removes their rows. Otherwise an open dialog
  // would silently switch to all matching dead letters.
  const [selected, setSelected] = useState<readonly Letter[]>([]);
  useEffect(() => setSelected([]), [conditions, waitingOnly]);
  const letters = pages.query.data?.flatMap((page) => page.letters) ?? [];
  const select = (ids: readonly string[]): void => {
    const known = new Map([...selected, ...letters].map((letter) => [letterId(letter), letter]));
    setSelected(ids.map((id) => known.get(id)!));
  };
  const selection = {
    group,
    selected,
    conditions,
    disabled: letters.length === 0 && !pages.loadMore,
  };
  const emptyReason = pages.loadMore ? 'noMatchYet' : 'noMatch';
  return (
    <Page
      title={t('groupTitle', { group })}
      parent={{ label: t('title'), link: links.deadLetters() }}
      description={<AppLink link={links.group(group)}>{t('seeGroup')}</AppLink>}
      actions={
        <>
          <ExportAction {...selection} />
          <DiscardAction {...selection} onDone={() => setSelected([])} />
          <ResendAction {...selection} onDone={() => setSelected([])} />
        </>
      }
    >
      {reasons.data && reasons.data.reasons.length > 0 && (
        <ByReason {...reasons.data} setView={setView} />
      )}
      <Panel
        actions={<Filters view={view} setView={setView} reasons={reasons.data?.reasons ?? []} />}
        flush
      >
        <Loaded query={pages.query}>
          {(loaded) => (
            <>
              <PartialResult unavailable={loaded.at(-1)!.missing} />
              <LetterTable
                rows={letters}
                withStatus={!waitingOnly}
                selection={{ ids: selected.map(letterId), onChange: select }}
                empty={
                  <Empty icon="deadLetter" title={t(emptyReason)}>
                    {t(`${emptyReason}Help`)}
                  </Empty>
                }
              />
              {!selection.disabled && (
                <ListFooter
                  summary={t(pages.loadMore ? 'shownMore' : 'shown', { count: letters.length })}
                  pages={pages}
                />
              )}
            </>
          )}
        </Loaded>
      </Panel>
      <ViewCommand args={commands.letters(group, conditions, waitingOnly)} />
    </Page>
  );
}

function ByReason({ reasons, uncounted, setView }: Reasons & { setView: SetView }): ReactNode {
  const [isExpanded, setExpanded] = useState(false);
  const total = reasons.reduce((counted, { count }) => counted + count, 0);
  const expand = !isExpanded && reasons.length > REASONS_SHOWN && (
    <Button variant="default" size="xs" onClick={() => setExpanded(true)}>
      {t('showAll', { count: reasons.length })}
    </Button>
  );
  return (
    <Panel
      title={t('byReason')}
      description={uncounted > 0 && t('uncounted', { count: uncounted })}
      actions={expand}
      flush
    >
      <DataTable
        label={t('byReason')}
        rows={isExpanded ? reasons : reasons.slice(0, REASONS_SHOWN)}
        rowId={({ reason, originTopic }) => `${originTopic} ${reason}`}
        columns={[
          {
            id: 'reason',
            header: t('reason'),
            width: '36%',
            cell: ({ reason, originTopic: topic }) =>
              reason === '' ? (
                reasonText(reason)
              ) : (
                <UnstyledButton
                  className="link"
                  fz="inherit"
                  onClick={() => setView({ reason, topic })}
                >
                  {reasonText(reason)}
                </UnstyledButton>
              ),
          },
          { id: 'topic', header: common('topic'), cell: (one) => one.originTopic },
          {
            id: 'count',
            header: t('waiting'),
            numeric: true,
            cell: (one) => <Count value={one.count} />,
          },
          {
            id: 'share',
            header: t('share'),
            cell: ({ count }) => (
              <div className="row">
                <Meter ratio={count / total} tone="bad" />
                {format.percent(count / total)}
              </div>
            ),
          },
          { id: 'oldest', header: t('oldest'), cell: (one) => <Time ms={one.oldestMs} relative /> },
          { id: 'newest', header: t('newest'), cell: (one) => <Time ms={one.newestMs} relative /> },
        ]}
      />
    </Panel>
  );
}

function Filters({
  view,
  setView,
  reasons,
}: {
  view: View;
  setView: SetView;
  reasons: Reasons['reasons'];
}): ReactNode {
  const names = [...new Set([view.reason, ...reasons.map(({ reason }) => reason)])].filter(Boolean);
  const duration = (age: string) => ({ duration: format.duration(durationMs(age)) });
  // The value of an option is `from/through`.
  const ages = [
    { value: '/', label: t('anyAge') },
    ...AGES.map((age) => ({ value: `${age}/`, label: t('newer', duration(age)) })),
    ...AGES.map((age) => ({ value: `/${age}`, label: t('older', duration(age)) })),
  ];
  return (
    <>
      <NativeSelect
        w={260}
        aria-label={t('reason')}
        data={[
          { value: '', label: t('allReasons') },
          ...names.map((value) => ({ value, label: reasonText(value) })),
        ]}
        value={view.reason}
        onChange={({ target }) => setView({ reason: target.value })}
      />
      <TopicInput bare value={view.topic} onChange={(topic) => setView({ topic })} />
      <NativeSelect
        aria-label={t('age')}
        data={ages}
        value={`${view.from}/${view.through}`}
        onChange={({ target }) => {
          const [from = '', through = ''] = target.value.split('/');
          setView({ from, through });
        }}
      />
      <Checkbox
        ml="xs"
        label={t('withResent')}
        checked={view.resent !== ''}
        onChange={({ target }) => setView({ resent: target.checked ? '1' : '' })}
      />
    </>
  );
}

function LetterTable({
  withStatus,
  ...props
}: {
  rows: readonly Letter[];
  withStatus: boolean;
  selection: { ids: readonly string[]; onChange: (ids: string[]) => void };
  empty: ReactNode;
}): ReactNode {
  return (
    <DataTable
      {...props}
      label={t('title')}
      rowId={letterId}
      state={ALL_ROWS}
      columns={[
        { id: 'time', header: t('deadSince'), cell: (one) => <Time ms={one.storedMs} /> },
        {
          id: 'id',
          header: messages('messageId'),
          cell: (one) => <ShortMessageLink id={one.messageId} />,
        },
        {
          id: 'topic',
          header: common('topic'),
          cell: (one) => one.originTopic && <TopicLink name={one.originTopic} />,
        },
        {
          id: 'keys',
          header: messages('keys'),
          cell: (one) => <OneLine text={one.keys.join(' ')} />,
        },
        {
          id: 'reason',
          header: t('reason'),
          width: '30%',
          cell: (one) => <OneLine text={reasonText(one.reason)} />,
        },
        {
          id: 'attempts',
          header: t('attempts'),
          numeric: true,
          cell: (one) => <Count value={one.attempts || null} />,
        },
        withStatus && {
          id: 'status',
          header: common('status'),
          cell: ({ resent, discarded }) =>
            discarded ? (
              <Status tone="neutral">{t('discarded')}</Status>
            ) : (
              <Status tone={resent ? 'good' : 'bad'}>{t(resent ? 'resent' : 'waiting')}</Status>
            ),
        },
      ]}
    />
  );
}

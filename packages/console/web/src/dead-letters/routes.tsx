import type { ReactNode } from 'react';
import { commands } from '../messages/commands.js';
import { ViewCommand } from '../messages/lists.js';
import {
  AppLink,
  common,
  Count,
  DataTable,
  Empty,
  FilterInput,
  links,
  Loaded,
  Page,
  Panel,
  PartialResult,
  Stat,
  Stats,
  Time,
  useApi,
  useTableState,
  useUrlState,
  type Response,
  type Routes,
} from '../ui/index.js';
import { GroupLetters } from './group-letters.js';
import { t } from './texts.js';

type Counts = Response<'GET /dead-letters'>;

function DeadLettersPage(): ReactNode {
  const [{ group }] = useUrlState({ group: '' });
  return group === '' ? <AllGroups /> : <GroupLetters key={group} group={group} />;
}

function AllGroups(): ReactNode {
  const counts = useApi('GET /dead-letters');
  return (
    <Page title={t('title')} description={t('description')}>
      <Loaded query={counts}>
        {({ groups, missing }) => (
          <>
            <PartialResult unavailable={missing} />
            {groups.length > 0 ? (
              <Groups groups={groups} />
            ) : (
              <Panel>
                <Empty
                  icon="good"
                  tone={missing.length === 0 ? 'good' : 'neutral'}
                  title={t('none')}
                >
                  {t('noneHelp')}
                </Empty>
              </Panel>
            )}
          </>
        )}
      </Loaded>
      <ViewCommand args={commands.letterCounts()} />
    </Page>
  );
}

function Groups({ groups }: Pick<Counts, 'groups'>): ReactNode {
  const [{ q }, setView] = useUrlState({ q: '' });
  const state = useTableState({ sort: 'waiting', descending: true });
  const affected = groups.filter(({ waiting }) => waiting > 0);
  const waiting = affected.reduce((total, one) => total + one.waiting, 0);
  const oldestMs = Math.min(...affected.map((one) => one.oldestWaitingMs ?? Infinity));
  return (
    <>
      <Stats>
        <Stat
          label={t('waiting')}
          value={<Count value={waiting} />}
          tone={waiting > 0 ? 'bad' : undefined}
          hint={t('waitingHint')}
        />
        <Stat label={t('groups')} value={<Count value={affected.length} />} />
        <Stat
          label={t('oldestWaiting')}
          value={
            waiting === 0 ? (
              common('none')
            ) : (
              <Time ms={oldestMs === Infinity ? null : oldestMs} relative />
            )
          }
        />
      </Stats>
      <Panel actions={<FilterInput value={q} onChange={(text) => setView({ q: text })} />} flush>
        <DataTable
          label={t('title')}
          rows={groups.filter(({ consumerGroup }) =>
            consumerGroup.toLowerCase().includes(q.toLowerCase()),
          )}
          rowId={({ consumerGroup }) => consumerGroup}
          state={state}
          columns={[
            {
              id: 'group',
              header: common('group'),
              width: '36%',
              sort: (one) => one.consumerGroup,
              cell: ({ consumerGroup: group }) => (
                <AppLink link={links.deadLetters({ group })}>{group}</AppLink>
              ),
            },
            {
              id: 'waiting',
              header: t('waiting'),
              numeric: true,
              sort: (one) => one.waiting,
              cell: (one) => <Count value={one.waiting} />,
            },
            {
              id: 'resent',
              header: t('resent'),
              numeric: true,
              sort: (one) => one.total - one.waiting - one.discarded,
              cell: (one) => <Count value={one.total - one.waiting - one.discarded} />,
            },
            {
              id: 'discarded',
              header: t('discarded'),
              numeric: true,
              sort: (one) => one.discarded,
              cell: (one) => <Count value={one.discarded} />,
            },
            {
              id: 'oldest',
              header: t('oldestWaiting'),
              numeric: true,
              sort: (one) => one.oldestWaitingMs && -one.oldestWaitingMs,
              cell: (one) =>
                one.waiting === 0 ? common('none') : <Time ms={one.oldestWaitingMs} relative />,
            },
            {
              id: 'newest',
              header: t('newest'),
              numeric: true,
              sort: (one) => one.newestMs,
              cell: (one) => <Time ms={one.newestMs} relative />,
            },
          ]}
        />
      </Panel>
    </>
  );
}

export const deadLetterRoutes: Routes = { '/dead-letters': DeadLettersPage };

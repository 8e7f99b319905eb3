/* One consumer group. Its first section says why the group lags. */
import { Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { ClientLink, ClientTable } from '../clients/routes.js';
import { isAbout } from '../overview/findings.js';
import { Findings, useFindings } from '../overview/health.js';
import {
  AppLink,
  Columns,
  common,
  Count,
  DataTable,
  Empty,
  Facts,
  format,
  links,
  Loaded,
  MessageLink,
  Mono,
  Page,
  Panel,
  PartialResult,
  Rate,
  Stat,
  Stats,
  Status,
  Time,
  TimeChart,
  TopicLink,
  Unknown,
  UrlTabs,
  useApi,
  useHistory,
  usePathParams,
  useTableState,
  Verdict,
} from '../ui/index.js';
import {
  DeleteGroup,
  EditGroup,
  PauseGroup,
  ResetOffsets,
  retryText,
  StackDump,
  startText,
} from './actions.js';
import { diagnosisText, diagnosisTone, remedyText, type GroupDetail } from './diagnosis.js';
import { LanePanel, OpenLane } from './lane.js';
import { Blank, LagTime } from './list.js';
import { RetryNow, SkipMessage } from './remedies.js';
import { t } from './texts.js';

type OpenMessage = GroupDetail['openMessages'][number];

export function GroupPage(): ReactNode {
  const { group: name } = usePathParams<'group'>();
  const query = useApi('GET /groups/:group', { params: { group: name } });
  const { config, summary } = query.data ?? {};
  const isOrdered = config?.fifo === true || summary?.orderly === true;
  const findings = useFindings((one) => isAbout(one, 'group', name));
  return (
    <Page
      title={name}
      parent={{ label: t('title'), link: links.groups() }}
      badges={isOrdered && <Status tone="neutral">{t('fifo')}</Status>}
      actions={
        config &&
        summary && (
          <>
            {summary.retrying > 0 && <RetryNow name={name} retrying={summary.retrying} />}
            {summary.lane === null && !isOrdered && <OpenLane group={name} />}
            <ResetOffsets name={name} topics={summary.topics} />
            {!summary.paused && <PauseGroup name={name} paused={false} />}
            <EditGroup config={config} orderly={summary.orderly} />
            <DeleteGroup name={name} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {(detail) => (
          <>
            <PartialResult unavailable={detail.missing} />
            <Diagnosis {...detail} />
            <Findings findings={findings} />
            {detail.summary.lane && <LanePanel lane={detail.summary.lane} />}
            <Conflicts {...detail} />
            <DeletedUnread {...detail} />
            <Figures {...detail} />
            <Details {...detail} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Diagnosis({ summary }: GroupDetail): ReactNode {
  const { name, diagnosis, maxAttempts } = summary;
  const { code, blocker } = diagnosis;
  const topic = String(diagnosis.params['topic']);
  const remedy = remedyText(diagnosis);
  const actions = (
    <>
      {code === 'paused' && <PauseGroup name={name} paused primary />}
      {blocker && <StackDump group={name} clientId={blocker.clientId} />}
      {code === 'blocked-queue' && <SkipMessage name={name} />}
      {code === 'mismatched-filter' && (
        <AppLink link={links.messages({ topic })}>{t('seeMessages')}</AppLink>
      )}
      {code === 'dead-lettering' && (
        <AppLink link={links.deadLetters({ group: name })}>{t('seeDeadLetters')}</AppLink>
      )}
      {code === 'unreadable-topic' && <AppLink link={links.topic(topic)}>{t('seeTopic')}</AppLink>}
    </>
  );
  return (
    <Verdict tone={diagnosisTone(diagnosis)} title={diagnosisText(diagnosis)} actions={actions}>
      <Stack gap="sm">
        {remedy !== '' && <div>{remedy}</div>}
        {blocker && (
          <Facts
            items={[
              [t('blockingMessage'), <MessageName {...blocker} />],
              blocker.keys.length > 0 && [t('keys'), <Mono>{blocker.keys.join(' ')}</Mono>],
              [common('client'), <ClientLink id={blocker.clientId} />],
              [t('position'), placeText(blocker)],
              blocker.attempt !== null && [
                t('attempt'),
                t('attemptOf', { attempt: blocker.attempt, maxAttempts }),
              ],
              blocker.state === 'retrying' && [t('nextDelivery'), <NextDelivery {...blocker} />],
            ]}
          />
        )}
      </Stack>
    </Verdict>
  );
}

const placeText = ({ brokerGroup, queueId, queueOffset }: OpenMessage): string =>
  t('place', { brokerGroup, queueId, queueOffset });

function MessageName({ messageId }: OpenMessage): ReactNode {
  return messageId === null ? <Unknown /> : <MessageLink id={messageId} />;
}

function NextDelivery({ nextDeliveryAtMs: atMs }: OpenMessage): ReactNode {
  if (atMs === null) return <Blank />;
  return atMs <= Date.now() ? t('due') : <Time ms={atMs} relative />;
}

function Conflicts({ conflicts }: GroupDetail): ReactNode {
  // The broker groups usually report the same conflict.
  const byTopic = new Map(conflicts.map((conflict) => [conflict.topic, conflict.choices]));
  const rows = [...byTopic].flatMap(([topic, all]) => all.map((one) => ({ topic, ...one })));
  if (rows.length === 0) return null;
  return (
    <Panel title={t('conflicts')} flush>
      <DataTable
        label={t('conflicts')}
        rows={rows}
        rowId={(_, i) => String(i)}
        columns={[
          { id: 'topic', header: common('topic'), cell: (row) => <TopicLink name={row.topic} /> },
          {
            id: 'filter',
            header: t('filterExpression'),
            cell: (row) => (row.subscribed ? <Mono>{row.filter}</Mono> : t('notSubscribed')),
          },
          {
            id: 'clients',
            header: common('client'),
            cell: (row) =>
              row.clientIds.map((id) => (
                <div key={id}>
                  <Mono>{id}</Mono>
                </div>
              )),
          },
          {
            id: 'count',
            header: t('members'),
            numeric: true,
            cell: (row) => <Count value={row.clientCount} />,
          },
        ]}
      />
    </Panel>
  );
}

function DeletedUnread({ summary: { deletedUnread } }: GroupDetail): ReactNode {
  if (deletedUnread.length === 0) return null;
  return (
    <Panel title={t('deletedUnread')} flush>
      <DataTable
        label={t('deletedUnread')}
        rows={deletedUnread}
        rowId={(row) => row.topic}
        columns={[
          { id: 'topic', header: common('topic'), cell: (row) => <TopicLink name={row.topic} /> },
          { id: 'last', header: t('lastDeleted'), cell: (row) => <Time ms={row.lastAtMs} /> },
          {
            id: 'count',
            header: t('deletedCount'),
            numeric: true,
            cell: (row) => <Count value={row.count} />,
          },
        ]}
      />
    </Panel>
  );
}

function Figures({ summary }: GroupDetail): ReactNode {
  const { name, lag, inFlight, retrying, deadLetters, lastMinute } = summary;
  const points = useHistory({ group: name });
  return (
    <>
      <Stats>
        <Stat
          label={common('lag')}
          value={<Count value={lag} estimated={summary.lagEstimated} />}
          hint={t('openHint', { inFlight: format.count(inFlight) })}
        />
        <Stat label={common('lagTime')} value={<LagTime {...summary} />} hint={t('lagTimeHint')} />
        <Stat
          label={common('consumed')}
          value={<Rate value={summary.outRate} />}
          hint={t('arriving', { rate: format.rate(summary.inRate) })}
          trend={points?.map((point) => point.consumedPerSecond)}
        />
        <Stat
          label={t('retrying')}
          value={<Count value={retrying} />}
          tone={summary.diagnosis.code === 'failing-consumer' ? 'bad' : undefined}
          hint={t('outcomesHint', {
            succeeded: format.count(lastMinute.succeeded),
            failed: format.count(lastMinute.failed),
          })}
        />
        <Stat
          label={t('members')}
          value={<Count value={summary.members} />}
          link={links.group(name, { tab: 'members' })}
        />
        <Stat
          label={t('deadLetters')}
          value={<Count value={deadLetters} />}
          tone={deadLetters > 0 ? 'warn' : undefined}
          link={links.deadLetters({ group: name })}
        />
      </Stats>
      <Columns>
        <TimeChart
          title={common('lagChart')}
          points={points}
          format={format.count}
          series={[{ label: common('lag'), value: (point) => point.lag, color: 'amber' }]}
        />
        <TimeChart
          title={t('lagTimeChart')}
          points={points}
          format={format.duration}
          formatAxis={format.duration}
          series={[{ label: common('lagTime'), value: (point) => point.lagMs, color: 'indigo' }]}
        />
      </Columns>
    </>
  );
}

function Details(detail: GroupDetail): ReactNode {
  const { summary, config, queues } = detail;
  const members = (
    <Panel flush>
      <ClientTable
        query={{ group: summary.name }}
        empty={<Empty icon="client" title={t('noMembers')} />}
      />
    </Panel>
  );
  const settings = (
    <Panel>
      <Facts
        items={[
          [t('mode'), t(config.fifo ? 'fifo' : summary.orderly ? 'orderly' : 'concurrent')],
          summary.orderly && [t('retries'), t('orderlyRetries')],
          !summary.orderly && [t('maxAttempts'), <Count value={config.maxAttempts} />],
          !summary.orderly && [t('retryWaits'), retryText(config)],
          [t('consumeFrom'), startText(config)],
        ]}
      />
    </Panel>
  );
  const open = summary.inFlight + summary.retrying;
  return (
    <UrlTabs
      tabs={[
        { id: 'queues', label: t('queues'), count: queues.length, content: <Queues {...detail} /> },
        {
          id: 'open',
          label: t('openMessages'),
          count: open,
          content: <OpenMessages {...detail} />,
        },
        { id: 'members', label: t('members'), count: summary.members, content: members },
        { id: 'settings', label: t('settings'), content: settings },
      ]}
    />
  );
}

function Queues({ queues }: GroupDetail): ReactNode {
  return (
    <Panel flush>
      <DataTable
        label={t('queues')}
        rows={queues}
        state={useTableState({ sort: 'lag', descending: true })}
        rowId={(row) => `${row.brokerGroup}/${row.topic}/${row.queueId}`}
        empty={
          <Empty icon="topic" title={t('noQueues')}>
            {t('noQueuesHelp')}
          </Empty>
        }
        columns={[
          {
            id: 'topic',
            header: common('topic'),
            sort: (row) => row.topic,
            cell: (row) => <TopicLink name={row.topic} />,
          },
          {
            id: 'brokerGroup',
            header: common('brokerGroup'),
            sort: (row) => row.brokerGroup,
            cell: (row) => row.brokerGroup,
          },
          {
            id: 'queue',
            header: common('queue'),
            sort: (row) => row.queueId,
            cell: (row) => row.queueId,
          },
          {
            id: 'client',
            header: t('holder'),
            cell: (row) => (row.clientId === null ? <Blank /> : <ClientLink id={row.clientId} />),
          },
          {
            id: 'committed',
            header: t('committed'),
            numeric: true,
            cell: (row) => <Count value={row.committedOffset} />,
          },
          {
            id: 'end',
            header: t('end'),
            numeric: true,
            cell: (row) => <Count value={row.maxOffset} />,
          },
          {
            id: 'lag',
            header: common('lag'),
            numeric: true,
            sort: (row) => row.lag,
            cell: (row) => <Count value={row.lag} estimated={row.lagEstimated} />,
          },
          {
            id: 'delay',
            header: common('lagTime'),
            numeric: true,
            sort: (row) => row.lagMs,
            cell: (row) => <LagTime {...row} />,
          },
        ]}
      />
    </Panel>
  );
}

function OpenMessages({ openMessages, summary }: GroupDetail): ReactNode {
  const { name, maxAttempts } = summary;
  const retries = links.delayed({ topic: `%RETRY%${name}` });
  return (
    <Panel
      flush
      title={t('openMessages')}
      description={t('openMessagesHelp')}
      actions={<AppLink link={retries}>{t('remotingRetries')}</AppLink>}
    >
      <DataTable
        label={t('openMessages')}
        rows={openMessages}
        state={useTableState()}
        rowId={(row) => `${row.brokerGroup}/${row.topic}/${row.queueId}/${row.queueOffset}`}
        empty={
          summary.retrying === 0 ? (
            <Empty icon="good" tone="good" title={t('noOpenMessages')} />
          ) : (
            <Empty icon="clock" title={t('onlyRemotingRetries')}>
              <AppLink link={retries}>{t('remotingRetries')}</AppLink>
            </Empty>
          )
        }
        columns={[
          {
            id: 'message',
            header: t('message'),
            cell: (row) => (
              <>
                <MessageName {...row} />
                <div className="description">
                  {row.topic} · {placeText(row)}
                </div>
              </>
            ),
          },
          {
            id: 'state',
            header: common('status'),
            sort: (row) => row.state,
            cell: ({ state }) =>
              state === 'retrying' ? (
                <Status tone="warn">{t('retrying')}</Status>
              ) : (
                <Status tone="info">{t('inFlight')}</Status>
              ),
          },
          {
            id: 'client',
            header: common('client'),
            cell: (row) => <ClientLink id={row.clientId} />,
          },
          {
            id: 'attempt',
            header: t('attempt'),
            numeric: true,
            sort: (row) => row.attempt,
            cell: ({ attempt }) =>
              attempt === null ? <Unknown /> : t('attemptOf', { attempt, maxAttempts }),
          },
          {
            id: 'delivered',
            header: t('delivered'),
            numeric: true,
            sort: (row) => row.heldMs,
            cell: (row) => common('ago', { duration: format.duration(row.heldMs) }),
          },
          {
            id: 'next',
            header: t('nextDelivery'),
            numeric: true,
            sort: (row) => row.nextDeliveryAtMs,
            cell: (row) => <NextDelivery {...row} />,
          },
        ]}
      />
    </Panel>
  );
}

import type { NodeInfo } from '@raftmq/client';
import { Fragment, useState, type ReactNode } from 'react';
import { Availability, byBrokerGroup, roleOf, roleTone } from '../cluster/broker-group.js';
import { Elections } from '../cluster/elections.js';
import { t as cluster } from '../cluster/texts.js';
import { DiagnosisBadge, diagnosisText } from '../groups/diagnosis.js';
import { SkipMessage } from '../groups/remedies.js';
import { diagnosisTexts } from '../groups/texts.js';
import {
  AppLink,
  Columns,
  common,
  Count,
  DataTable,
  Duration,
  Empty,
  format,
  GroupLink,
  HistoryCharts,
  links,
  Loaded,
  Meter,
  Mono,
  Notice,
  Page,
  Panel,
  PartialResult,
  Rate,
  Stat,
  Stats,
  Status,
  Unknown,
  usageTone,
  useApi,
  useHistory,
  useSession,
  type Response,
  type Routes,
} from '../ui/index.js';
import { FirstRun } from './first-run.js';
import { Health } from './health.js';
import { t } from './texts.js';

type Overview = Response<'GET /overview'>;

const RECENT_ELECTIONS = 3;

export const overviewRoutes: Routes = { '/': OverviewPage };

function OverviewPage(): ReactNode {
  const [isLive, setLive] = useState(true);
  const query = useApi('GET /overview', {}, isLive ? {} : { refreshMs: false });
  // Polling for a user who may list no consumer group would fill the audit log with refusals.
  const isRefused = (query.data?.unavailable ?? []).some(
    ({ part, code }) => part === 'laggingGroups' && code === 'FORBIDDEN',
  );
  if (isLive === isRefused) setLive(!isRefused);
  const { restricted } = useSession();
  const stats = query.data?.stats;
  const description =
    stats?.missing.length === 0 &&
    `${t('topicCount', { count: stats.topics })} · ${t('groupCount', { count: stats.consumerGroups })}`;
  return (
    <Page title={t('title')} description={description}>
      <Loaded query={query}>
        {(overview) => (restricted ? <OwnGroups {...overview} /> : <Content {...overview} />)}
      </Loaded>
    </Page>
  );
}

/** The overview of a user who may not read the cluster. */
function OwnGroups({ laggingGroups, unavailable }: Overview): ReactNode {
  const failure = unavailable.find(({ part }) => part === 'laggingGroups');
  const { user } = useSession();
  return (
    <>
      <Notice tone="info">
        {t('restricted')} <AppLink link={links.topics()}>{t('toTopics')}</AppLink>
      </Notice>
      {failure && failure.code !== 'FORBIDDEN' && <Notice tone="warn">{failure.message}</Notice>}
      {failure?.code === 'FORBIDDEN' && (
        <Notice tone="warn" title={t('noGroups')}>
          <div>{t('noGroupsHelp')}</div>
          <Mono>{`raftmq acl grant ${user?.name} --role owner --topic TOPIC --group GROUP`}</Mono>
        </Notice>
      )}
      <PartialResult unavailable={laggingGroups?.missing} />
      {laggingGroups && <LaggingGroups {...laggingGroups} />}
    </>
  );
}

function Content({ health, stats, laggingGroups, unavailable }: Overview): ReactNode {
  const isNew = stats?.topics === 0 && stats.missing.length === 0;
  const troubled =
    laggingGroups?.items.filter(({ diagnosis }) => diagnosis.severity !== 'ok') ?? [];
  // These are the groups that `raftmq doctor` reports.
  const hasFailingGroup = troubled.some(
    ({ diagnosis: { code, severity } }) =>
      code === 'dead-lettering' ||
      code === 'closed-lane' ||
      code === 'lane-without-members' ||
      code === 'ordered-lane' ||
      code === 'inconsistent-subscriptions' ||
      (severity === 'error' && code !== 'no-members'),
  );
  // In an outage, the finding says why the other parts are missing.
  const reasons = health?.isDown ? [] : [...new Set(unavailable.map(({ message }) => message))];
  return (
    <>
      {health && (
        <Health
          health={
            hasFailingGroup && health.verdict === 'well'
              ? { ...health, verdict: 'attention' }
              : health
          }
        >
          {troubled.length > 0 && (
            <div>
              {t('troubled')}
              {troubled.map(({ name, diagnosis }, i) => (
                <Fragment key={name}>
                  {i > 0 && ', '}
                  <GroupLink name={name} /> ({diagnosisTexts(diagnosis.code)})
                </Fragment>
              ))}
            </div>
          )}
        </Health>
      )}
      {reasons.length > 0 && (
        <Notice tone="warn" title={common('partial')}>
          {reasons.map((reason) => (
            <div key={reason}>{reason}</div>
          ))}
        </Notice>
      )}
      <PartialResult unavailable={stats?.missing} />
      {isNew ? (
        <FirstRun endpoint={health?.nodes[0]?.address} />
      ) : (
        <>
          <Totals stats={stats} nodes={health?.nodes ?? []} />
          <HistoryCharts />
          {laggingGroups && <LaggingGroups {...laggingGroups} />}
        </>
      )}
      {health && (
        <Columns>
          <BrokerGroups nodes={health.nodes} />
          <Panel title={t('elections')}>
            <Elections changes={health.leaderChanges} count={RECENT_ELECTIONS} />
          </Panel>
        </Columns>
      )}
    </>
  );
}

function Totals({
  stats,
  nodes,
}: {
  stats: Overview['stats'];
  nodes: readonly NodeInfo[];
}): ReactNode {
  const points = useHistory();
  const [disk] = nodes
    .flatMap(({ facts }) => facts ?? [])
    .map(({ diskUsedBytes: used, diskTotalBytes: total }) => ({
      ratio: used / total,
      free: total - used,
    }))
    .sort((a, b) => b.ratio - a.ratio);
  const bytes = (rate: number | null | undefined): ReactNode =>
    typeof rate === 'number' && t('bytesPerSecond', { bytes: format.bytes(rate) });
  // Without all broker groups, a total of 0 says nothing.
  const total = (value: number | null | undefined): number | null | undefined =>
    value === 0 && stats?.missing.length !== 0 ? null : value;
  return (
    <Stats>
      <Stat
        label={common('sent')}
        value={<Rate value={total(stats?.inRate)} />}
        hint={bytes(total(stats?.inBytesRate))}
        trend={points?.map((point) => point.sentPerSecond)}
        link={links.topics({ sort: 'rate', order: 'desc' })}
      />
      <Stat
        label={common('consumed')}
        value={<Rate value={total(stats?.outRate)} />}
        hint={bytes(total(stats?.outBytesRate))}
        trend={points?.map((point) => point.consumedPerSecond)}
        link={links.groups({ sort: 'rate', order: 'desc' })}
      />
      <Stat
        label={common('lag')}
        value={<Count value={total(stats?.lag)} />}
        hint={t('lagHint')}
        trend={points?.map((point) => point.lag)}
        link={links.groups({ sort: 'lag', order: 'desc' })}
      />
      <Stat
        label={t('deadLetters')}
        value={<Count value={total(stats?.deadLetters)} />}
        hint={t('deadLettersHint')}
        tone={stats?.deadLetters ? 'warn' : undefined}
        link={links.deadLetters()}
      />
      <Stat
        label={t('disk')}
        value={disk ? format.percent(disk.ratio) : <Unknown />}
        trailing={disk && <Meter ratio={disk.ratio} tone={usageTone(disk.ratio)} />}
        hint={disk && t('diskFree', { bytes: format.bytes(disk.free) })}
        link={links.cluster()}
      />
    </Stats>
  );
}

function LaggingGroups({ items, missing }: NonNullable<Overview['laggingGroups']>): ReactNode {
  const all = <AppLink link={links.groups()}>{t('allGroups')}</AppLink>;
  return (
    <Panel title={t('lagging')} actions={all} flush>
      <DataTable
        label={t('lagging')}
        rows={items.filter(({ lag, diagnosis }) => lag > 0 || diagnosis.severity !== 'ok')}
        rowId={({ name }) => name}
        empty={
          missing.length === 0 ? (
            <Empty icon="good" tone="good" title={t('noLag')}>
              {t('noLagHelp')}
            </Empty>
          ) : undefined
        }
        columns={[
          { id: 'name', header: common('group'), cell: ({ name }) => <GroupLink name={name} /> },
          {
            id: 'status',
            header: common('status'),
            cell: ({ diagnosis }) => <DiagnosisBadge diagnosis={diagnosis} />,
          },
          {
            id: 'lag',
            header: common('lag'),
            numeric: true,
            cell: (row) => <Count value={row.lag} estimated={row.lagEstimated} />,
          },
          {
            id: 'delay',
            header: common('lagTime'),
            numeric: true,
            cell: (row) => <Duration ms={row.lagMs} />,
          },
          {
            id: 'why',
            header: t('why'),
            width: '45%',
            cell: ({ name, diagnosis }) => (
              <>
                {diagnosisText(diagnosis)}{' '}
                {diagnosis.code === 'blocked-queue' && <SkipMessage name={name} inRow />}
              </>
            ),
          },
        ]}
      />
    </Panel>
  );
}

function BrokerGroups({ nodes }: { nodes: readonly NodeInfo[] }): ReactNode {
  const all = <AppLink link={links.cluster()}>{t('seeCluster')}</AppLink>;
  return (
    <Panel title={t('brokerGroups')} actions={all} flush>
      <DataTable
        label={t('brokerGroups')}
        rows={byBrokerGroup(nodes)}
        rowId={([name]) => name}
        columns={[
          {
            id: 'name',
            header: common('name'),
            cell: ([name]) => <b className="measure">{name}</b>,
          },
          {
            id: 'status',
            header: common('status'),
            cell: ([, replicas]) => <Availability nodes={replicas} />,
          },
          {
            id: 'replicas',
            header: t('replicaColumn'),
            cell: ([, replicas]) => (
              <div className="row replica-roles">
                {replicas.map((node) => (
                  <Status key={node.nodeId} tone={roleTone(node)}>
                    #{node.nodeId} {cluster(roleOf(node))}
                  </Status>
                ))}
              </div>
            ),
          },
        ]}
      />
    </Panel>
  );
}

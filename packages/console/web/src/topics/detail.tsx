import { Button } from '@mantine/core';
import type { ReactNode } from 'react';
import { ClientTable } from '../clients/routes.js';
import { GroupTable } from '../groups/list.js';
import { LiteTopics } from '../messages/lite-topics.js';
import { SendAction } from '../messages/send.js';
import { t as messageTexts } from '../messages/texts.js';
import { isAbout, refusesSends } from '../overview/findings.js';
import { Findings, useFindings } from '../overview/health.js';
import {
  Bytes,
  Columns,
  common,
  Count,
  DataTable,
  Empty,
  Facts,
  format,
  HistoryCharts,
  Icon,
  links,
  Loaded,
  Meter,
  Page,
  Panel,
  PartialResult,
  Rate,
  Stat,
  Stats,
  Status,
  UrlTabs,
  useApi,
  useGo,
  usePathParams,
  useTableState,
} from '../ui/index.js';
import {
  ChangeRetention,
  DeleteTopic,
  EditTopic,
  PurgeTopic,
  type TopicDetail,
  UNLIMITED_MS,
} from './actions.js';
import { permissionText, t } from './texts.js';

export function TopicPage(): ReactNode {
  const { topic: name } = usePathParams<'topic'>();
  const query = useApi('GET /topics/:topic', { params: { topic: name } });
  const go = useGo();
  const config = query.data?.config;
  const topic = { name, brokerGroups: query.data?.summary.brokerGroups ?? [] };
  const findings = useFindings((one) => isAbout(one, 'topic', name) || refusesSends(one, topic));
  const isRefused = findings.some((one) => refusesSends(one, topic));
  return (
    <Page
      title={name}
      parent={{ label: t('title'), link: links.topics() }}
      badges={
        config && (
          <>
            <Status tone="neutral">{config.type}</Status>
            {isRefused && <Status tone="bad">{t('refused')}</Status>}
            {config.permission !== 6 && (
              <Status tone="warn">{permissionText(config.permission)}</Status>
            )}
          </>
        )
      }
      actions={
        config && (
          <>
            <SendAction topic={name} variant="primary" />
            <Button
              variant="default"
              leftSection={<Icon name="message" />}
              onClick={() => go(links.messages({ topic: name }))}
            >
              {t('browse')}
            </Button>
            <EditTopic config={config} />
            <PurgeTopic name={name} />
            <DeleteTopic name={name} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {(detail) => (
          <>
            <PartialResult unavailable={detail.missing} />
            <Findings findings={findings} />
            <Figures {...detail} />
            <HistoryCharts topic={name} />
            <Details {...detail} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Figures({ summary }: TopicDetail): ReactNode {
  return (
    <Stats>
      <Stat
        label={t('messages')}
        value={<Count value={summary.messages} />}
        link={links.messages({ topic: summary.name })}
      />
      <Stat
        label={t('size')}
        value={<Bytes value={summary.sizeBytes} estimated={summary.sizeEstimated} />}
        hint={t('sizeHint')}
      />
      <Stat
        label={common('sent')}
        value={<Rate value={summary.inRate} />}
        hint={t('bytesRate', { bytes: format.bytes(summary.inBytesRate) })}
      />
      <Stat
        label={common('consumed')}
        value={<Rate value={summary.outRate} />}
        hint={t('allGroups')}
      />
      <Stat label={t('maxLag')} value={<Count value={summary.maxLag} />} />
    </Stats>
  );
}

function Details(detail: TopicDetail): ReactNode {
  const { summary, queues } = detail;
  const query = { topic: summary.name };
  const groups = (
    <Panel flush>
      <GroupTable query={query} empty={<Empty icon="group" title={t('noGroups')} />} />
    </Panel>
  );
  const clients = (
    <Panel flush>
      <ClientTable query={query} empty={<Empty icon="client" title={t('noClients')} />} />
    </Panel>
  );
  return (
    <UrlTabs
      tabs={[
        { id: 'groups', label: t('groups'), count: summary.consumerGroups, content: groups },
        { id: 'queues', label: t('queues'), count: queues.length, content: <Queues {...detail} /> },
        ...(summary.type === 'LITE'
          ? [
              {
                id: 'lite',
                label: messageTexts('liteTopics'),
                content: <LiteTopics topic={summary.name} />,
              },
            ]
          : []),
        { id: 'clients', label: t('clients'), content: clients },
        { id: 'settings', label: t('settings'), content: <Settings {...detail} /> },
      ]}
    />
  );
}

function Queues({ queues, summary }: TopicDetail): ReactNode {
  const rows = queues.map((queue) => ({ ...queue, count: queue.maxOffset - queue.minOffset }));
  const fractionOf = ({ count }: { count: number }): number => count / (summary.messages || 1);
  return (
    <Panel flush>
      <DataTable
        label={t('queues')}
        rows={rows}
        state={useTableState()}
        rowId={(row) => `${row.brokerGroup}/${row.queueId}`}
        columns={[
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
            cell: (row) => (
              <>
                {row.queueId} {row.leaving && <Status tone="warn">{t('leaving')}</Status>}
              </>
            ),
          },
          {
            id: 'share',
            header: t('share'),
            cell: (row) => (
              <div className="row">
                <Meter ratio={fractionOf(row)} /> {format.percent(fractionOf(row))}
              </div>
            ),
          },
          {
            id: 'first',
            header: t('first'),
            numeric: true,
            cell: (row) => <Count value={row.minOffset} />,
          },
          {
            id: 'end',
            header: t('end'),
            numeric: true,
            cell: (row) => <Count value={row.maxOffset} />,
          },
          {
            id: 'messages',
            header: t('messages'),
            numeric: true,
            sort: (row) => row.count,
            cell: (row) => <Count value={row.count} />,
          },
        ]}
      />
    </Panel>
  );
}

function Settings(detail: TopicDetail): ReactNode {
  const { config, summary } = detail;
  const { retentionMs, retentionBytes } = detail.retention;
  const ageMs = retentionMs || detail.defaultRetentionMs;
  const age = ageMs >= UNLIMITED_MS ? t('noLimit') : format.duration(ageMs);
  return (
    <Columns>
      <Panel title={t('settings')}>
        <Facts
          items={[
            [common('type'), `${config.type} · ${t(config.type)}`],
            [t('queuesEach'), <Count value={config.queues} />],
            [t('permission'), permissionText(config.permission)],
            [t('brokerGroups'), summary.brokerGroups.join(', ')],
          ]}
        />
      </Panel>
      <Panel title={t('retention')} actions={<ChangeRetention {...detail} />}>
        <Facts
          items={[
            [t('maxAge'), retentionMs === 0 ? t('inheritedAge', { age }) : age],
            [t('maxSize'), retentionBytes === 0 ? t('noLimit') : format.bytes(retentionBytes)],
            [t('logBytes'), <Bytes value={detail.tiers.logBytes} />],
            [t('archiveBytes'), <Bytes value={detail.tiers.archiveBytes} />],
            [t('s3Bytes'), <Bytes value={detail.tiers.s3Bytes} />],
          ]}
        />
      </Panel>
    </Columns>
  );
}

import type { MigrationPhase, NodeInfo } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  DataTable,
  Empty,
  Facts,
  Panel,
  Status,
  Time,
  type Tone,
  TopicLink,
  useApi,
} from '../ui/index.js';
import { t } from './texts.js';

const PHASES: Record<MigrationPhase, { tone: Tone; sends: 'old' | 'new' | 'paused' }> = {
  preparing: { tone: 'info', sends: 'old' },
  'switch-paused': { tone: 'warn', sends: 'paused' },
  switching: { tone: 'info', sends: 'new' },
  switched: { tone: 'good', sends: 'new' },
  'rollback-paused': { tone: 'warn', sends: 'paused' },
  'rolling-back': { tone: 'info', sends: 'old' },
  'rolled-back': { tone: 'neutral', sends: 'old' },
};

/** The progress of a migration from a running Apache RocketMQ cluster; nothing without one. */
export function Migration({ nodes }: { nodes: readonly NodeInfo[] }): ReactNode {
  const { data } = useApi('GET /cluster/migration', {});
  if (!data?.cluster) return null;
  const { nameservers, oldBrokers, drainedBrokers, except } = data.cluster;
  const reports = nodes.flatMap(({ facts }) => facts ?? []);
  const registration = (address: string): ReactNode => {
    const all = reports.length;
    const registered = reports.filter(
      (one) => !one.unregisteredNameservers.includes(address),
    ).length;
    return (
      <Status tone={registered === all ? 'good' : registered > 0 ? 'warn' : 'bad'}>
        {t('registered', { registered, all })}
      </Status>
    );
  };
  const need = (name: string): ReactNode =>
    drainedBrokers.includes(name) ? (
      <Status tone="good">{t('drained')}</Status>
    ) : (
      <Status tone="neutral">
        {t(except.includes(`broker:${name}`) ? 'leftBehind' : 'notDrained')}
      </Status>
    );
  const sends = { old: t('oldBrokers'), new: 'RaftMQ', paused: t('sendsPaused') };
  return (
    <>
      <Panel title={t('migration')} description={t('migrationHelp')}>
        <Facts
          items={[
            ...nameservers.map(
              (address) => [t('oldNameserver', { address }), registration(address)] as const,
            ),
            ...oldBrokers.map((name) => [t('oldBroker', { name }), need(name)] as const),
            except.length > 0 && [t('leftBehind'), except.join(', '), 'wide'],
          ]}
        />
      </Panel>
      <Panel title={t('migratedTopics')} flush>
        <DataTable
          label={t('migratedTopics')}
          rows={data.topics}
          rowId={({ name }) => name}
          empty={<Empty icon="cluster" title={t('noSwitch')} />}
          columns={[
            {
              id: 'name',
              header: t('migratedTopic'),
              cell: ({ name }) => <TopicLink name={name} />,
            },
            {
              id: 'phase',
              header: t('phase'),
              cell: ({ phase }) => <Status tone={PHASES[phase].tone}>{t(phase)}</Status>,
            },
            {
              id: 'sends',
              header: t('sendsGoTo'),
              cell: ({ phase }) => sends[PHASES[phase].sends],
            },
            {
              id: 'held',
              header: t('heldGroups'),
              cell: ({ heldGroups }) => heldGroups.join(', '),
            },
            {
              id: 'since',
              header: t('since'),
              cell: ({ changedAtMs }) => <Time ms={changedAtMs} relative />,
            },
          ]}
        />
      </Panel>
    </>
  );
}

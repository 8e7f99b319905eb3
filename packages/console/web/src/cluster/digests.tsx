import type { RaftGroupStatus } from '@raftmq/client';
import type { ReactNode } from 'react';
import { Action, call, Count, DataTable, Mono, Notice, Unknown } from '../ui/index.js';
import { t } from './texts.js';

const DIGEST_CHARS = 16;

export function CompareReplicas(): ReactNode {
  return (
    <Action
      readOnly
      icon="check"
      label={t('compare')}
      description={t('compareHelp')}
      command={['raft', 'status']}
      run={() => call('GET /cluster/digests')}
      renderResult={({ brokerGroups }) =>
        brokerGroups.map((status) => <Comparison key={status.group} status={status} />)
      }
    />
  );
}

function Outcome({ group, replicas }: RaftGroupStatus): ReactNode {
  const up = replicas.filter((replica) => replica.appliedIndex >= 0);
  if (up.some((a) => up.some((b) => a.appliedIndex === b.appliedIndex && a.digest !== b.digest)))
    return (
      <Notice tone="bad" title={group}>
        {t('digestsDiffer')}
      </Notice>
    );
  if (replicas.length === 1)
    return (
      <Notice tone="neutral" title={group}>
        {t('single')}
      </Notice>
    );
  if (
    up.length === replicas.length &&
    new Set(up.map(({ appliedIndex }) => appliedIndex)).size === 1
  )
    return (
      <Notice tone="good" title={group}>
        {t('digestsMatch')}
      </Notice>
    );
  return (
    <Notice tone="warn" title={`${group}: ${t('digestsUnknown')}`}>
      {t('digestsUnknownHelp')}
    </Notice>
  );
}

function Comparison({ status }: { status: RaftGroupStatus }): ReactNode {
  return (
    <>
      <Outcome {...status} />
      <DataTable
        label={t('replicasOf', { group: status.group })}
        rows={status.replicas}
        rowId={({ id }) => String(id)}
        columns={[
          { id: 'id', header: t('replicaColumn'), cell: ({ id }) => id },
          {
            id: 'index',
            header: t('appliedIndex'),
            numeric: true,
            cell: (row) => <Count value={row.appliedIndex < 0 ? null : row.appliedIndex} />,
          },
          {
            id: 'digest',
            header: t('digest'),
            cell: ({ digest }) =>
              digest === '' ? <Unknown /> : <Mono>{digest.slice(0, DIGEST_CHARS)}</Mono>,
          },
        ]}
      />
    </>
  );
}

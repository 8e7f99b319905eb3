import type { NodeInfo } from '@raftmq/client';
import type { ReactNode } from 'react';
import { common, DataTable, Empty, Mono, Panel, Status } from '../ui/index.js';
import { t } from './texts.js';

/** The NameServers as the running replicas report them. The console may have no route to them. */
export function NameServers({ nodes }: { nodes: readonly NodeInfo[] }): ReactNode {
  const reports = nodes.flatMap(({ facts }) => facts ?? []);
  const addresses = new Set(reports.flatMap(({ nameservers }) => nameservers));
  const rows = [...addresses].sort().map((address) => {
    const own = reports.filter(({ nameservers }) => nameservers.includes(address));
    const registered = own.filter((one) => !one.unregisteredNameservers.includes(address)).length;
    return { address, registered, all: own.length };
  });
  return (
    <Panel title={t('nameservers')} flush>
      <DataTable
        label={t('nameservers')}
        rows={rows}
        rowId={({ address }) => address}
        empty={<Empty icon="cluster" title={t('noNameservers')} />}
        columns={[
          {
            id: 'address',
            header: t('nameserverAddress'),
            cell: ({ address }) => <Mono>{address}</Mono>,
          },
          {
            id: 'status',
            header: common('status'),
            cell: ({ registered, all }) => (
              <Status tone={registered === all ? 'good' : registered > 0 ? 'warn' : 'bad'}>
                {t('registered', { registered, all })}
              </Status>
            ),
          },
        ]}
      />
    </Panel>
  );
}

import './styles.css';
import type { ReactNode } from 'react';
import { Health } from '../overview/health.js';
import {
  AppLink,
  Empty,
  links,
  Loaded,
  Page,
  Panel,
  useApi,
  useUrlState,
  type Routes,
} from '../ui/index.js';
import { BrokerGroup, byBrokerGroup } from './broker-group.js';
import { CompareReplicas } from './digests.js';
import { Elections } from './elections.js';
import { Migration } from './migration.js';
import { NameServers } from './nameservers.js';
import { t } from './texts.js';

/** A failover should appear within seconds. */
const REFRESH_MS = 1_000;
const RECENT_ELECTIONS = 10;

export const clusterRoutes: Routes = { '/cluster': ClusterPage };

function ClusterPage(): ReactNode {
  const query = useApi('GET /cluster', {}, { refreshMs: REFRESH_MS });
  const [url] = useUrlState({ elections: 'recent' });
  const count = url.elections === 'all' ? Infinity : RECENT_ELECTIONS;
  return (
    <Page title={t('title')} description={t('description')} actions={<CompareReplicas />}>
      <Loaded query={query}>
        {({ nodes, leaderChanges, ...health }) => (
          <>
            {health.findings.length + health.notices.length > 0 && <Health health={health} />}
            {byBrokerGroup(nodes).map(([name, replicas]) => (
              <BrokerGroup key={name} name={name} nodes={replicas} />
            ))}
            <Migration nodes={nodes} />
            <NameServers nodes={nodes} />
            <Panel
              title={t('elections')}
              description={t('electionsHelp')}
              actions={
                leaderChanges.length > count && (
                  <AppLink link={links.cluster({ elections: 'all' })}>
                    {t('showAll', { count: leaderChanges.length })}
                  </AppLink>
                )
              }
            >
              {leaderChanges.length === 0 ? (
                <Empty icon="leader" title={t('noElections')} />
              ) : (
                <Elections changes={leaderChanges} count={count} />
              )}
            </Panel>
          </>
        )}
      </Loaded>
    </Page>
  );
}

import { expect, it } from '@jest/globals';
import { drainEffects, drainFindings } from './drain.js';

/** The services of `broker-a`, which is drained, and shares the topic `orders` with `broker-b`. */
function servicesWith(cluster: () => Promise<unknown>): Parameters<typeof drainEffects>[0] {
  const get = (kind: string, name: string) => kind === 'drained' && name === 'broker-a';
  const metadata = {
    brokerGroups: () => [{ name: 'broker-a' }, { name: 'broker-b' }],
    brokerGroupState: () => 'active',
    isDrained: (name: string) => name === 'broker-a',
    topics: () => [{ name: 'orders', permission: 6, type: 'NORMAL' }],
    clusterTopic: () => undefined,
  };
  const table = { brokerGroup: 'broker-a', get };
  return { messaging: { metadata, cluster: { table } }, nameservers: { cluster } } as never;
}

const withLeader = (leaderId: number) => async () => [{ brokerGroup: 'broker-b', leaderId }];

it.each([
  ['has a leader', withLeader(0), [], []],
  ['has no leader', withLeader(-1), ['orders'], ['drained-unwritable']],
  ['cannot be observed', () => Promise.reject(new Error('no NameServer')), ['orders'], []],
])(
  'warns before a drain, and reports after it: the other group %s',
  async (_, cluster, topics, codes) => {
    const services = servicesWith(cluster);
    expect((await drainEffects(services)).unwritableTopics).toEqual(topics);
    expect((await drainFindings(services)).map(({ code }) => code)).toEqual(codes);
  },
);

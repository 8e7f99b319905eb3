import { type Prng } from '@raftmq/base';
import { Administrator } from '../broker/administrator.js';
import { clientNetwork, type BrokerLoad, type ClusterContext } from '../broker/broker-load.js';
import { type BrokerScenario } from '../broker/broker-scenario.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type World } from '../world.js';
import { GroupLinks } from './group-links.js';

/**
 * A cluster of one broker group that runs the metadata synchronization, as a real broker does. The
 * leader keeps the stale positions of remoting consumers in metadata records, which need it.
 */
export function onlyGroup(
  world: World,
  random: Prng,
  scenario: BrokerScenario,
  own: () => { readonly nodes: readonly BrokerNode[]; readonly load: BrokerLoad },
): ClusterContext {
  const brokerGroup = 'sim';
  const network = clientNetwork(world, random, scenario);
  const links = new GroupLinks(world, random.fork('links'), {
    network,
    members: () => [{ brokerGroup, nodes: own().nodes }],
    unitMs: scenario.unitMs,
    cutEveryMs: Infinity,
    cutMaxMs: 0,
    mutation: null,
  });
  links.heal();
  return {
    brokerGroup,
    network,
    sync: (application, context) => links.sync(brokerGroup, application, context),
    administrator: (tools) => new Administrator('administrator', tools),
    allConsumed: () => own().load.consumed,
    committed: () => undefined,
  };
}

import { type RemainderKind } from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type AdminContext, atLeader, inResult } from './admin-method.js';
import { type AdminSource } from './admin-source.js';

/** The methods that add a broker group to its cluster and decommission it. */
export function moveMethods(context: AdminContext, source: AdminSource): readonly RawMethod[] {
  return [
    atLeader(context, 'PrepareMove', inResult, async ({ brokerGroup }) => {
      return {
        brokerGroupState: context.services.messaging.metadata.brokerGroupState(brokerGroup),
        readers: await source.moves.readers(),
      };
    }),
    atLeader(context, 'JoinCluster', inResult, () => source.moves.join()),
    atLeader(context, 'DecommissionBrokerGroup', inResult, ({ readers, abandon }) =>
      source.moves.decommission(readers, abandon as readonly RemainderKind[]),
    ),
  ];
}

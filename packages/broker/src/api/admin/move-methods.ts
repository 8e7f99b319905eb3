import {
  encodeGroupStateName,
  type MoveProgress,
  type RemainderKind,
  type TopicReader,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type AdminContext, atLeader, inResult } from './admin-method.js';
import { type AdminSource } from './admin-source.js';

interface DecommissionRequest {
  readonly readers: readonly TopicReader[];
  readonly abandon: readonly RemainderKind[];
}

/** The methods that add a broker group to its cluster and decommission it. */
export function moveMethods(context: AdminContext, source: AdminSource): readonly RawMethod[] {
  return [
    atLeader<{ brokerGroup: string }>(context, 'PrepareMove', inResult, async ({ brokerGroup }) => {
      await source.needMoves();
      return {
        brokerGroupState: encodeGroupStateName(
          context.services.messaging.metadata.brokerGroupState(brokerGroup),
        ),
        readers: await source.moves.readers(),
      };
    }),
    atLeader(context, 'JoinCluster', inResult, () => source.moves.join().then(onWire)),
    atLeader<DecommissionRequest>(context, 'RetireFromCluster', inResult, ({ readers, abandon }) =>
      source.moves.decommission(readers, abandon).then(onWire),
    ),
  ];
}

function onWire(progress: MoveProgress): object {
  return { ...progress, brokerGroupState: encodeGroupStateName(progress.brokerGroupState) };
}

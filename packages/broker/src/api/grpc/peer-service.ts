import { isMqError } from '@raftmq/base';
import { type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { PRODUCERS_MAX } from '../../cluster/peers/producer-finder.js';
import { type ApiServices } from '../common/services.js';
import { collect } from '../../cluster/peers/long-messages.js';

/** The methods of `raftmq.peer.v1.Peer` that give other replicas access to local gRPC clients. */
export function peerHandlers({
  registry,
  clientCommands,
  lostClients,
  clock,
}: Pick<ApiServices, 'registry' | 'clientCommands' | 'clock'> & {
  readonly lostClients: Pick<ApiServices['lostClients'], 'take'>;
}): UnaryHandlers<peerProto.Peer> {
  return {
    FindProducers: {
      unary: ({ topic, countMax }) => ({
        clientIds: registry.grpc.producersOf(topic, Math.min(countMax, PRODUCERS_MAX)),
      }),
    },
    SendClientCommand: {
      unary: ({ clientId, command }) => ({
        written: registry.grpc.streamOf(clientId)?.send(command) ?? false,
      }),
    },
    ListMembers: {
      unary: async ({ group }) => ({ members: await collect(clock, registry.members(group)) }),
    },
    AskClient: {
      unary: async (question) => {
        try {
          return { error: '', ...(await clientCommands.invoke(question)) };
        } catch (error) {
          if (!isMqError(error)) throw error;
          return { error: error.code, code: 0, text: error.message };
        }
      },
    },
    ClientsLost: {
      async unary({ members }) {
        await lostClients.take(members);
        return {};
      },
    },
  };
}

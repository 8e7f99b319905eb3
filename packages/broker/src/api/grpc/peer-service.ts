import { isMqError } from '@raftmq/base';
import { type ProtoHandlers } from '@raftmq/rpc';
import { FEATURES } from '../../cluster/metadata/metadata-sync.js';
import { MEMBERS_MAX, type AskClientResponse } from '../../cluster/peers/member-finder.js';
import { PRODUCERS_MAX } from '../../cluster/peers/producer-finder.js';
import { type ClientCommand } from '../../cluster/clients/client-commands.js';
import { type ApiServices } from '../common/services.js';

/** The methods of `raftmq.peer.v1.Peer` that give other replicas access to local gRPC clients. */
export function peerHandlers({
  registry,
  clientCommands,
  lostClients,
}: Pick<ApiServices, 'registry' | 'clientCommands' | 'lostClients'>): ProtoHandlers {
  return {
    GetFeatures: { unary: () => ({ features: FEATURES }) },
    FindProducers: {
      unary: ({ topic, countMax }: { topic: string; countMax: number }) => ({
        clientIds: registry.grpc.producersOf(topic, Math.min(countMax, PRODUCERS_MAX)),
      }),
    },
    HandCommand: {
      unary: ({ clientId, command }: { clientId: string; command: Buffer }) => ({
        written: registry.grpc.streamOf(clientId)?.send(command) ?? false,
      }),
    },
    FindMembers: {
      unary: ({ group, countMax }: { group: string; countMax: number }) => ({
        members: registry.grpc.membersOf(group, Math.min(countMax, MEMBERS_MAX)),
      }),
    },
    AskClient: {
      unary: async (question: ClientCommand): Promise<AskClientResponse> => {
        try {
          return { error: '', ...(await clientCommands.invoke(question)) };
        } catch (error) {
          if (!isMqError(error)) throw error;
          return { error: error.code, code: 0, text: error.message };
        }
      },
    },
    ClientsLost: {
      unary({ clientIds }: { clientIds: readonly string[] }): object {
        lostClients.take(clientIds);
        return {};
      },
    },
  };
}

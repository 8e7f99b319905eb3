import { remotingSdk } from '@raftmq/protocol';
import { type ReplicaAddress } from '../../messaging.js';
import {
  producerGroupOf,
  topicOfAudience,
  type ProducerLink,
  type ReachableProducer,
} from '../../leader/transactions/producers.js';
import { type GrpcClients } from '../clients/grpc-clients.js';
import { type RemotingFinder } from './remoting-finder.js';
import { type PeerCalls } from './peer-calls.js';
import { REQUEST_TIMEOUT_MS, ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/** The limit on producers of one topic that a replica reports. */
export const PRODUCERS_MAX = 64;

/** Finds producers of both protocols at all replicas, and sends them transaction checks. */
export class ProducerFinder implements ProducerLink {
  readonly #registry: GrpcClients;
  readonly #remoting: RemotingFinder;
  readonly #peers: PeerCalls;
  readonly #otherReplicas: () => readonly ReplicaAddress[];

  /** @param otherReplicas the replicas of the other broker groups */
  constructor(
    registry: GrpcClients,
    remoting: RemotingFinder,
    peers: PeerCalls,
    otherReplicas: () => readonly ReplicaAddress[],
  ) {
    this.#otherReplicas = otherReplicas;
    this.#remoting = remoting;
    this.#registry = registry;
    this.#peers = peers;
  }

  async find(audience: string): Promise<readonly ReachableProducer[]> {
    const name = producerGroupOf(audience);
    if (name === null) return this.#findGrpc(audience);
    const search = { kind: 'producer', name, publishesTo: topicOfAudience(audience) } as const;
    let found = await this.#remoting.find(search);
    // After a failover, a producer connects again only for its next send or heartbeat.
    if (found.length === 0 && this.#otherReplicas().length > 0) {
      const far = await this.#remoting.findElsewhere(search, this.#otherReplicas());
      found = far.filter(remotingSdk.namesCheckedBrokerGroup);
    }
    const members = found.filter(({ group }) => group === name);
    // Apache's proxy ignores a check on the connections that send, which have no heartbeats.
    const identified = members.filter(({ clientId }) => clientId !== '');
    return identified.length > 0 ? identified : members;
  }

  async #findGrpc(topic: string): Promise<readonly ReachableProducer[]> {
    const { nodeId } = this.#peers;
    const own = this.#registry.producersOf(topic, PRODUCERS_MAX);
    const others = await this.#peers.askOthers(
      'FindProducers',
      { topic, countMax: PRODUCERS_MAX },
      ROUND_TRIP_MS,
    );
    return [{ nodeId, response: { clientIds: own } }, ...others].flatMap((found) =>
      found.response.clientIds.map((clientId) => ({ clientId, nodeId: found.nodeId })),
    );
  }

  async sendCheck(
    { clientId, nodeId, connectionId, at }: ReachableProducer,
    command: Buffer,
  ): Promise<boolean> {
    if (connectionId !== undefined)
      return (await this.#remoting.invoke({ nodeId, connectionId, at }, command, 0)) !== null;
    if (nodeId === this.#peers.nodeId)
      return this.#registry.streamOf(clientId)?.send(command) ?? false;
    const request = { clientId, command };
    const response = await this.#peers.ask(
      nodeId,
      'SendClientCommand',
      request,
      REQUEST_TIMEOUT_MS,
    );
    return response?.written === true;
  }
}

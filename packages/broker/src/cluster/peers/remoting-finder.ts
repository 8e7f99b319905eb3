import { SUCCESS } from '@raftmq/protocol';
import { decodeFrame, type FrameContent, type peerProto } from '@raftmq/rpc';
import { type ReplicaAddress } from '../../messaging.js';
import { type PeerCalls } from './peer-calls.js';
import {
  type RemotingClients,
  type RemotingClientInfo,
  type ClientSearch,
} from '../clients/remoting-clients.js';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/** A remoting client, and the replica that it is connected to. */
export interface ReachableClient extends RemotingClientInfo {
  readonly nodeId: number;
  /** That replica, if it belongs to another broker group. */
  readonly at?: ReplicaAddress | undefined;
}

export type RemotingInvocation = peerProto.AskRemotingClientRequest;

/**
 * Finds and calls remoting clients at all replicas of the broker group. The local registry is not
 * enough: a replica that just restarted has not received any heartbeats yet.
 */
export class RemotingFinder {
  readonly #local: RemotingClients;
  readonly #peers: PeerCalls;

  constructor(local: RemotingClients, peers: PeerCalls) {
    this.#local = local;
    this.#peers = peers;
  }

  /** Each client once per group, preferring the local connection. Skips unreachable replicas. */
  async find(search: ClientSearch): Promise<ReachableClient[]> {
    const { nodeId } = this.#peers;
    const isOne = search.kind === 'client' || search.kind === 'requester';
    const isHere = isOne && this.#local.find(search).length > 0;
    const others = isHere
      ? []
      : await this.#peers.askOthers(
          'FindRemotingClients',
          { publishesTo: '', ...search },
          ROUND_TRIP_MS,
        );
    const found = new Map<string, ReachableClient>();
    for (const replica of [
      ...others,
      { nodeId, response: { clients: this.#local.find(search) } },
    ]) {
      for (const client of replica.response.clients)
        found.set(`${client.group} ${client.clientId || client.connectionId}`, {
          ...client,
          nodeId: replica.nodeId,
        });
    }
    return [...found.values()];
  }

  /**
   * Sends a reply to the client that sent its request message, at any broker group.
   * @param key a `requestKey`
   * @param otherReplicas the replicas of the other broker groups
   * @returns null if no connected client sent that request, or the client did not respond
   */
  async reply(
    key: string,
    frame: Buffer,
    timeoutMs: number,
    otherReplicas: readonly ReplicaAddress[],
  ): Promise<FrameContent | null> {
    const search = { kind: 'requester', name: key } as const;
    const client =
      (await this.find(search))[0] ?? (await this.findElsewhere(search, otherReplicas))[0];
    return client === undefined ? null : this.invoke(client, frame, timeoutMs);
  }

  /** The clients at replicas of other broker groups. Skips unreachable replicas. */
  async findElsewhere(
    search: ClientSearch,
    replicas: readonly ReplicaAddress[],
  ): Promise<ReachableClient[]> {
    const request = { publishesTo: '', ...search };
    const found = await Promise.all(
      replicas.map((at) => this.#peers.askAt(at, 'FindRemotingClients', request, ROUND_TRIP_MS)),
    );
    return replicas.flatMap(
      (at, i) => found[i]?.clients.map((client) => ({ ...client, nodeId: at.nodeId, at })) ?? [],
    );
  }

  /** The members of a consumer group. */
  members(group: string): Promise<ReachableClient[]> {
    return this.find({ kind: 'consumer', name: group });
  }

  /**
   * Sends a request to a client.
   * @param timeoutMs 0 = one-way
   * @returns null if the request was not written or no response arrived
   */
  async invoke(
    { nodeId, connectionId, at }: Pick<ReachableClient, 'nodeId' | 'connectionId' | 'at'>,
    frame: Buffer,
    timeoutMs: number,
  ): Promise<FrameContent | null> {
    const invocation = { connectionId, frame, timeoutMs };
    if (at === undefined && nodeId === this.#peers.nodeId) return this.invokeLocal(invocation);
    const call = ['AskRemotingClient', invocation, timeoutMs + ROUND_TRIP_MS] as const;
    const response = await (at ? this.#peers.askAt(at, ...call) : this.#peers.ask(nodeId, ...call));
    return response === null ? null : decodeFrame(response.frame);
  }

  /** Like {@link invoke}, for a client of this replica. */
  async invokeLocal({
    connectionId,
    frame,
    timeoutMs,
  }: RemotingInvocation): Promise<FrameContent | null> {
    const connection = this.#local.connection(connectionId);
    const request = decodeFrame(frame);
    if (connection === undefined || request === null) return null;
    if (timeoutMs > 0) return connection.invoke(request, timeoutMs);
    return connection.invokeOneway(request) ? SUCCESS : null;
  }
}

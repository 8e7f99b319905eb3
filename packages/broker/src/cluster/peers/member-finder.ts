import { errorTable, MqError, type ErrorCode } from '@raftmq/base';
import { encodeFrame, type FrameContent } from '@raftmq/rpc';
import {
  checkCommandTimeout,
  commandTimedOut,
  type ClientResponse,
  type ClientCommand,
  type ClientCommands,
} from '../clients/client-commands.js';
import { type ClientRegistry } from '../clients/client-registry.js';
import { type ClientProtocol, type GroupMember } from '../clients/connected-client.js';
import { collect } from './long-messages.js';
import { type RemotingFinder } from './remoting-finder.js';
import { type PeerCalls } from './peer-calls.js';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/** A member of a consumer group, and the replica that it is connected to. */
export interface ReachableMember extends GroupMember {
  readonly protocol: ClientProtocol;
  readonly nodeId: number;
}

/** The response to AskClient. `error` is an error code, or '' if the client responded. */
export interface AskClientResponse extends ClientResponse {
  readonly error: string;
}

/** Finds the consumers of both protocols at all replicas of the broker group, and calls them. */
export class MemberFinder {
  readonly #registry: ClientRegistry;
  readonly #clientCommands: ClientCommands;
  readonly #remoting: Pick<RemotingFinder, 'invoke'>;
  readonly #peers: PeerCalls;

  constructor(
    registry: ClientRegistry,
    clientCommands: ClientCommands,
    remoting: Pick<RemotingFinder, 'invoke'>,
    peers: PeerCalls,
  ) {
    this.#registry = registry;
    this.#clientCommands = clientCommands;
    this.#remoting = remoting;
    this.#peers = peers;
  }

  /** The connected members of a group, each once. Replicas that do not respond are skipped. */
  async find(group: string): Promise<readonly ReachableMember[]> {
    const others = await this.#peers.askOthers('ListMembers', { group }, ROUND_TRIP_MS);
    const own = { members: await collect(this.#peers.clock, this.#registry.members(group)) };
    const found = new Map<string, ReachableMember>();
    // A client may be registered at several replicas; this one is preferred.
    for (const { nodeId, response } of [...others, { nodeId: this.#peers.nodeId, response: own }])
      for (const member of response.members) {
        const protocol = member.connectionId === '' ? 'grpc' : 'remoting';
        found.set(`${protocol} ${member.clientId}`, { protocol, nodeId, ...member });
      }
    return [...found.values()];
  }

  /**
   * Sends a request to a remoting member and waits for the response.
   * @throws MqError BAD_REQUEST for an invalid timeout; REQUEST_TIMEOUT
   */
  async invokeRemoting(
    { clientId, nodeId, connectionId }: ReachableMember,
    request: FrameContent,
    timeoutMs: number,
  ): Promise<FrameContent> {
    checkCommandTimeout(timeoutMs);
    const response = await this.#remoting.invoke(
      { nodeId, connectionId },
      encodeFrame(request),
      timeoutMs,
    );
    if (response === null) throw commandTimedOut(clientId, timeoutMs);
    return response;
  }

  /**
   * Sends a Telemetry command to a gRPC member and waits for the response.
   * @throws MqError as {@link ClientCommands.ask}; HA_NOT_AVAILABLE if the replica is unreachable
   */
  async invokeGrpc(nodeId: number, command: ClientCommand): Promise<ClientResponse> {
    if (nodeId === this.#peers.nodeId) return this.#clientCommands.invoke(command);
    const timeoutMs = command.timeoutMs + ROUND_TRIP_MS;
    const response = await this.#peers.ask(nodeId, 'AskClient', command, timeoutMs);
    if (response === null) {
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `replica ${nodeId}, to which client ${command.clientId} is connected, did not respond`,
      );
    }
    if (response.error === '') return response;
    const known = response.error in errorTable;
    throw new MqError(known ? (response.error as ErrorCode) : 'INTERNAL_ERROR', response.text);
  }
}

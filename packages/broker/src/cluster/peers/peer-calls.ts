import { errorText, formatHostPort, type Logger } from '@raftmq/base';
import { type ClusterSecret } from '@raftmq/auth';
import { RpcChannel } from '@raftmq/rpc';
import { type ReplicaAddress } from '../../messaging.js';

/** Service in which replicas ask each other about their clients. */
export const PEER_SERVICE = 'raftmq.peer.v1.Peer';

export interface PeerCallsOptions {
  readonly nodeId: number;
  /** All replicas of the group. */
  readonly replicas: () => readonly ReplicaAddress[];
  readonly channel: (address: string) => RpcChannel;
  readonly logger: Logger;
}

/** Questions to the other replicas of the group about the clients that are connected there. */
export class PeerCalls {
  readonly nodeId: number;
  readonly #options: PeerCallsOptions;

  constructor(options: PeerCallsOptions) {
    this.nodeId = options.nodeId;
    this.#options = options;
  }

  /** Asks one replica. @returns null when it does not answer, or does not exist */
  async ask<T extends object>(
    nodeId: number,
    method: string,
    request: object,
    timeoutMs: number,
  ): Promise<T | null> {
    const { replicas, channel, logger } = this.#options;
    const replica = replicas().find((other) => other.nodeId === nodeId);
    if (replica === undefined) return null;
    try {
      const stub = channel(formatHostPort(replica.host, replica.port)).service(PEER_SERVICE);
      return await stub.unary<T>(method, request, { deadlineMs: Date.now() + timeoutMs });
    } catch (error) {
      logger.debug(
        { replica: nodeId, method, error: errorText(error) },
        'replica did not answer a question about its clients',
      );
      return null;
    }
  }

  /** Asks all others at once. @returns the answers that came, with the replica that gave them */
  async askOthers<T extends object>(
    method: string,
    request: object,
    timeoutMs: number,
  ): Promise<readonly { readonly nodeId: number; readonly response: T }[]> {
    const others = this.#options.replicas().filter(({ nodeId }) => nodeId !== this.nodeId);
    const responses = await Promise.all(
      others.map(async ({ nodeId }) => ({
        nodeId,
        response: await this.ask<T>(nodeId, method, request, timeoutMs),
      })),
    );
    return responses.flatMap(({ nodeId, response }) =>
      response === null ? [] : [{ nodeId, response }],
    );
  }
}

/** Connections to other brokers by address, made at first use and kept. The owner closes them. */
export class PeerChannels {
  readonly #channels = new Map<string, RpcChannel>();
  readonly #secret: ClusterSecret | null;

  /** @param secret signs every call */
  constructor(secret: ClusterSecret | null) {
    this.#secret = secret;
  }

  /** @param address `host:port` of a broker's gRPC port */
  to(address: string): RpcChannel {
    let channel = this.#channels.get(address);
    if (channel === undefined) {
      // A broker that restarts is back within a second: do not let the pauses between attempts grow beyond that.
      channel = new RpcChannel({
        address,
        tls: null,
        reconnectMinMs: 50,
        reconnectMaxMs: 500,
        sign: this.#secret?.signCall,
      });
      this.#channels.set(address, channel);
    }
    return channel;
  }

  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }
}

/*
 * Calls between the replicas of a broker group outside Raft (`raftmq.peer.v1.Peer`). A client is
 * connected to any replica, so the leader uses these calls to find producers for transaction checks
 * and consumers for admin commands; followers use them to report lost clients.
 *
 * Calls are best effort: an unreachable replica yields null and never fails the caller.
 */

import { errorText, formatHostPort, type Logger, type SchedulingClock } from '@raftmq/base';
import { COPY_HEADER, type ClusterSecret } from '@raftmq/auth';
import {
  type adminProto,
  type CallSigner,
  type MethodOf,
  type peerProto,
  type ProtoComplete,
  type TlsDialer,
  type UnaryStub,
  RpcChannel,
} from '@raftmq/rpc';
import { type ReplicaAddress } from '../../messaging.js';
import { decodeLong, LONG_METHODS } from './long-messages.js';

/** The gRPC service for calls between replicas. */
export const PEER_SERVICE = 'raftmq.peer.v1.Peer';

type PeerResponse<M extends keyof peerProto.Peer> = peerProto.Peer[M]['response'];

/** The admin service of another broker, typed by method name. */
export function adminStub(channel: RpcChannel): UnaryStub<adminProto.Admin> {
  return channel.service('raftmq.admin.v1.Admin');
}

export interface PeerCallsOptions {
  readonly nodeId: number;
  /** All replicas of the group. */
  readonly replicas: () => readonly ReplicaAddress[];
  /** See `GroupAddresses.ofPeer`. */
  readonly addressOf: (nodeId: number) => ReplicaAddress | null;
  readonly channel: (address: string) => RpcChannel;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
}

/** Calls the other replicas of the broker group. */
export class PeerCalls {
  readonly nodeId: number;
  readonly clock: SchedulingClock;
  readonly #options: PeerCallsOptions;

  constructor(options: PeerCallsOptions) {
    this.nodeId = options.nodeId;
    this.clock = options.clock;
    this.#options = options;
  }

  /**
   * Calls one replica.
   * @returns null if the call fails or the replica does not exist
   */
  async ask<M extends MethodOf<peerProto.Peer>>(
    nodeId: number,
    method: M,
    request: ProtoComplete<peerProto.Peer[M]['request']>,
    timeoutMs: number,
  ): Promise<PeerResponse<M> | null> {
    const replica = this.#options.addressOf(nodeId);
    return replica === null ? null : this.askAt(replica, method, request, timeoutMs);
  }

  /** Like {@link ask}, for a replica of any broker group. */
  async askAt<M extends MethodOf<peerProto.Peer>>(
    replica: ReplicaAddress,
    method: M,
    request: ProtoComplete<peerProto.Peer[M]['request']>,
    timeoutMs: number,
  ): Promise<PeerResponse<M> | null> {
    const { channel, logger } = this.#options;
    const { nodeId } = replica;
    try {
      const stub = channel(formatHostPort(replica.host, replica.port)).service(PEER_SERVICE);
      return await stub.unary<PeerResponse<M>>(
        method,
        request,
        {
          deadlineMs: Date.now() + timeoutMs,
        },
        LONG_METHODS.has(method)
          ? (codec, bytes) => decodeLong(this.clock, codec, bytes)
          : undefined,
      );
    } catch (error) {
      logger.debug({ replica: nodeId, method, error: errorText(error) }, 'peer call failed');
      return null;
    }
  }

  /**
   * Calls all other replicas in parallel.
   * @returns the successful responses, each with its replica
   */
  async askOthers<M extends MethodOf<peerProto.Peer>>(
    method: M,
    request: ProtoComplete<peerProto.Peer[M]['request']>,
    timeoutMs: number,
  ): Promise<readonly { readonly nodeId: number; readonly response: PeerResponse<M> }[]> {
    const others = this.#options.replicas().filter(({ nodeId }) => nodeId !== this.nodeId);
    const responses = await Promise.all(
      others.map(async ({ nodeId }) => ({
        nodeId,
        response: await this.ask(nodeId, method, request, timeoutMs),
      })),
    );
    return responses.flatMap(({ nodeId, response }) =>
      response === null ? [] : [{ nodeId, response }],
    );
  }
}

/** Channels to other brokers by address, opened on first use. The owner must close them. */
export class PeerChannels {
  readonly carriesBundles: boolean = true;
  readonly #channels = new Map<string, RpcChannel>();
  readonly #sign: CallSigner;
  readonly #tls: TlsDialer | null;

  /**
   * @param secret signs every call
   * @param tls null = plaintext
   * @param copyGuard marks the calls of a suspected copy
   */
  constructor(
    secret: ClusterSecret | null,
    tls: TlsDialer | null,
    copyGuard: { readonly note: string } = { note: '' },
  ) {
    this.#tls = tls;
    this.#sign = (path, given, request) => {
      const { note } = copyGuard;
      const headers = note === '' ? given : { ...given, [COPY_HEADER]: note };
      return secret?.signCall(path, headers, request) ?? headers;
    };
  }

  /** @param address `host:port` of a broker's gRPC port */
  to(address: string): RpcChannel {
    let channel = this.#channels.get(address);
    if (channel === undefined) {
      // A restarted broker is back within a second, so keep the reconnect backoff below that.
      channel = new RpcChannel({
        address,
        tls: this.#tls,
        reconnectMinMs: 50,
        reconnectMaxMs: 500,
        sign: this.#sign,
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

import { type MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  requireRunning,
} from './admin-calls.js';
import { type ConnectedClients, mergeClients } from './connected-clients.js';
import { callEveryReplica } from './every-replica.js';
import { callFailure } from '../status-error.js';

/** Options of {@link ClientsApi.list}. A client must match every filter that is set. */
export interface ListClientsOptions {
  /** Lists the members of this consumer group only. */
  readonly consumerGroup?: string | undefined;
  /** Lists the clients of this topic only. */
  readonly topic?: string | undefined;
  /** Lists this client only. */
  readonly clientId?: string | undefined;
  /** Maximum number of clients, from 1 to 20,000. Default: 20,000. */
  readonly limit?: number | undefined;
}

/** Selects a member of a consumer group. */
export interface MemberOptions {
  /** The consumer group. */
  readonly consumerGroup: string;
  /** The member. Default: the broker prefers a push consumer whose SDK supports the request. */
  readonly clientId?: string | undefined;
  /** Time for the member to respond in milliseconds, at most 50,000. Default: 10,000. */
  readonly timeoutMs?: number | undefined;
}

/** Options of {@link ClientsApi.verifyMessage}. */
export interface VerifyMessageOptions extends MemberOptions {
  /** The message ID, or RocketMQ's offset message ID. */
  readonly messageId: string;
  /** Looks for the message in this topic only. Default: all topics. */
  readonly topic?: string | undefined;
}

/** The result of {@link ClientsApi.verifyMessage}. */
export interface VerifiedMessage extends Omit<adminProto.VerifyMessageResponse, 'result'> {}

/** The result of {@link ClientsApi.getStack}. */
export interface MemberStack extends Omit<adminProto.PrintStackResponse, 'result'> {}

const MAX_CLIENTS = 20_000;
const MEMBER_TIMEOUT_MS = 10_000;
/** Extra time for the broker to find the message and the member. */
const LOOKUP_TIMEOUT_MS = 5_000;

/** Inspects connected producers and consumers. Available as `AdminClient.clients`. */
export class ClientsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists the clients that are connected to any replica or have in-flight messages. */
  async list(options: ListClientsOptions = {}): Promise<ConnectedClients> {
    const { consumerGroup, topic, clientId, limit = MAX_CLIENTS } = options;
    const groups = await callEveryReplica(this.#calls, 'ListClients', {
      group: consumerGroup,
      topic,
      clientId,
      countMax: limit,
    });
    return mergeClients(groups.flat(), limit);
  }

  /**
   * Runs the listener of one member on a stored message. The offsets and delivery attempts of the
   * consumer group do not change.
   * @throws MqError `MESSAGE_NOT_FOUND`, `PRECONDITION_FAILED` if no such member is connected,
   * `UNSUPPORTED` if its SDK lacks the feature, or `REQUEST_TIMEOUT`
   */
  async verifyMessage(options: VerifyMessageOptions): Promise<VerifiedMessage> {
    const { messageId, topic } = options;
    const { clientId, consumed, reason, clientIds } = await this.#callMember(
      'VerifyMessage',
      { messageId, topic, ...memberRequest(options) },
      'MESSAGE_NOT_FOUND',
    );
    return { clientId, consumed, reason, clientIds };
  }

  /**
   * Returns the stack traces of one member.
   * @throws MqError `PRECONDITION_FAILED` if no such member is connected, `UNSUPPORTED` if its SDK
   * lacks the feature, or `REQUEST_TIMEOUT`
   */
  async getStack(options: MemberOptions): Promise<MemberStack> {
    const { clientId, stack, clientIds } = await this.#callMember(
      'PrintStack',
      memberRequest(options),
      'PRECONDITION_FAILED',
    );
    return { clientId, stack, clientIds };
  }

  /** Calls the broker groups sequentially, until one does not fail with `notFound`. */
  async #callMember<M extends 'VerifyMessage' | 'PrintStack'>(
    method: M,
    request: AdminRequest<M> & AdminRequest<'PrintStack'>,
    notFound: MqError['code'],
  ): Promise<AdminResponse<M>> {
    const timeoutMs = request.timeoutMs! + LOOKUP_TIMEOUT_MS;
    const groups = await this.#calls.brokerGroups();
    let failure: MqError | undefined;
    for (const group of groups.filter(({ isDown }) => !isDown)) {
      try {
        return await this.#calls.call(group, method, request, timeoutMs);
      } catch (error) {
        failure = callFailure(error);
        if (failure.code !== notFound) throw failure;
      }
    }
    requireRunning(groups);
    throw failure!;
  }
}

function memberRequest(options: MemberOptions): AdminRequest<'PrintStack'> {
  const { consumerGroup, clientId, timeoutMs = MEMBER_TIMEOUT_MS } = options;
  return { group: consumerGroup, clientId, timeoutMs };
}

import { type MqError } from '@raftmq/base';
import { type AdminCalls, resultError } from './admin-calls.js';
import { leaderFirst } from './replica-view.js';
import { type WireAdminResult } from './wire.js';

/** Which member of a consumer group is asked. */
export interface MemberChoice {
  readonly group: string;
  /** Left out: a push consumer, of an SDK that is known to do it. */
  readonly clientId?: string;
  /** How long the client may take, up to 50 s; 10 s when left out. */
  readonly timeoutMs?: number;
}

export interface VerifyMessageInput extends MemberChoice {
  readonly messageId: string;
  /** Left out: wherever the message is. */
  readonly topic?: string;
}

/** How a member fared with a message. */
export interface VerifiedMessage {
  readonly clientId: string;
  /** false: its listener failed. */
  readonly consumed: boolean;
  /** The client's own words; '' when it has none. */
  readonly reason: string;
  /** Members that are connected. */
  readonly clientIds: readonly string[];
}

/** What a member is doing: the stacks of its threads, if its language has any. */
export interface MemberStack {
  readonly clientId: string;
  readonly stack: string;
  readonly clientIds: readonly string[];
}

const RESPONSE_TIMEOUT_MS = 10_000;
/** What finding the message and the member may take beside the client. */
const WAY_MS = 5_000;

/** Asks members of consumer groups to do something. */
export class MemberAdmin {
  readonly #calls: AdminCalls;

  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  verify(input: VerifyMessageInput): Promise<VerifiedMessage> {
    const { messageId, topic = '' } = input;
    return this.#ask('VerifyMessage', { messageId, topic }, input, 'MESSAGE_NOT_FOUND');
  }

  stack(input: MemberChoice): Promise<MemberStack> {
    return this.#ask('PrintStack', {}, input, 'PRECONDITION_FAILED');
  }

  /** Asks one broker group after the other until one can do it; `absent` is the code of those that cannot. */
  async #ask<T extends object>(
    method: string,
    request: object,
    { group, clientId = '', timeoutMs = RESPONSE_TIMEOUT_MS }: MemberChoice,
    absent: MqError['code'],
  ): Promise<T> {
    let failure: MqError | null = null;
    for (const broker of await this.#calls.groups()) {
      const { result, ...response } = await this.#calls.unary<
        T & { readonly result: WireAdminResult | null }
      >(
        leaderFirst(broker),
        method,
        { ...request, group, clientId, timeoutMs },
        timeoutMs + WAY_MS,
      );
      failure = resultError(result);
      if (failure === null) return response as unknown as T;
      if (failure.code !== absent) throw failure;
    }
    throw failure!;
  }
}

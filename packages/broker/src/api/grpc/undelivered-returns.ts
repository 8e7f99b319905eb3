import { errorText } from '@raftmq/base';
import {
  consumeLimits,
  encodeChangeInvisibleDurationRequest,
  encodeStatusResponse,
  OK_STATUS,
  readReceiptHandle,
  type ClientLanguage,
  type ReceiveMessageRequest,
} from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';
import { callOnBehalf, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { methodPath } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/** How messages go back that their client does not have. */
interface Return {
  readonly invisibleMs: number;
  readonly countsAsAttempt: boolean;
}

/** The client was gone already: someone else gets them now. */
const NOT_SENT: Return = { invisibleMs: 0, countsAsAttempt: false };
/** It may be one of them that the client cannot take: without a count, that one would come back for ever. */
const CUT_OFF: Return = {
  invisibleMs: consumeLimits.abandonedVisibleAfterMs,
  countsAsAttempt: true,
};
const RETURN_TIMEOUT_MS = 5_000;

/**
 * SDKs that make a call again, under the name of its attempt, whenever its answer is lost: the leader gives the messages back
 * then (`ReceiveDeduplicator`). The others do so after a timeout alone, or never.
 */
const REPEATING: ReadonlySet<ClientLanguage> = new Set([
  'JAVA',
  'CPP',
  'PYTHON',
  'NODE_JS',
  'RAFTMQ',
]);

/**
 * Gives back the messages of a ReceiveMessage answer that its client does not get. That is the part of the replica that the
 * client is connected to, whichever one handed them out.
 */
export class UndeliveredReturns {
  readonly #services: ApiServices;
  readonly #call: ApiCall;
  readonly #request: ReceiveMessageRequest;
  readonly #brokerGroup: string;

  /** @param brokerGroup that the messages are of */
  constructor(
    services: ApiServices,
    call: ApiCall,
    request: ReceiveMessageRequest,
    brokerGroup: string,
  ) {
    this.#services = services;
    this.#call = call;
    this.#request = request;
    this.#brokerGroup = brokerGroup;
  }

  /**
   * Settles what becomes of an answer whose last part was handed to its writer.
   * @param handles of all its messages, in order
   * @param sent how many of them found the client there
   */
  settle(handles: readonly string[], sent: number, writer: StreamWriter<Buffer>): void {
    if (sent < handles.length) {
      this.#services.probe.receiveAborted++;
      this.#give(handles.slice(sent), NOT_SENT);
    }
    if (sent > 0) this.#watch(sent < handles.length ? handles.slice(0, sent) : handles, writer);
  }

  /** The end of the answer may still wait for the client to read; and what it never read looks like what it did. */
  #watch(handles: readonly string[], writer: StreamWriter<Buffer>): void {
    const { autoRenew, attemptId } = this.#request;
    const { context, hops, language } = this.#call;
    if (attemptId !== null && REPEATING.has(language)) return;
    const cutOff = (): void => this.#lost(handles, CUT_OFF);
    if (writer.closed) cutOff();
    else if (autoRenew || hops > 0) {
      const { clock } = this.#services;
      const sentAtMs = clock.monotonicMs();
      context.watchResponse((loss) => {
        if (loss === 'cut off') cutOff();
        // A replica does not hang up while it passes answers on: it was killed.
        else if (autoRenew && (loss === 'broken' || hops > 0))
          this.#lost(handles, inDoubt(clock.monotonicMs() - sentAtMs));
      });
    } else {
      // Its messages come back after a time that the client chose: not worth a longer watch.
      context.signal.addEventListener('abort', cutOff);
    }
  }

  #lost(handles: readonly string[], how: Return): void {
    this.#services.probe.receiveLost++;
    this.#give(handles, how);
  }

  #give(handles: readonly string[], { invisibleMs, countsAsAttempt }: Return): void {
    const { clock, forwarder, messaging, logger } = this.#services;
    const path = methodPath('ChangeInvisibleDuration');
    const call = callOnBehalf(this.#call, path, clock.wallMs() + RETURN_TIMEOUT_MS);
    const { topic, group } = this.#request;
    const suspend = !countsAsAttempt;
    for (const receiptHandle of handles) {
      const target = { messageId: '', receiptHandle };
      const change = { group, topic, ...target, invisibleMs, suspend, liteTopic: null };
      const bytes = encodeChangeInvisibleDurationRequest(change);
      const atLeader = async (): Promise<Buffer> => {
        const names = [groupOf(group, call), topicOf(topic, call)] as const;
        await messaging.receipts.changeInvisible(...names, target, invisibleMs, suspend);
        return encodeStatusResponse(OK_STATUS);
      };
      forwarder.unary(call, bytes, this.#brokerGroup, atLeader).catch((error: unknown) => {
        logger.debug(
          { error: errorText(error) },
          'a message could not be given back; it becomes visible in time',
        );
      });
    }
  }
}

/**
 * The client may well work on them: they stay hidden for as long as they were at first, and are not prolonged any more. Until
 * they are handed out again their handles are good.
 */
function inDoubt(ageMs: number): Return {
  const { autoRenewInvisibleMs, abandonedVisibleAfterMs } = consumeLimits;
  const invisibleMs = Math.max(abandonedVisibleAfterMs, Math.ceil(autoRenewInvisibleMs - ageMs));
  return { invisibleMs, countsAsAttempt: true };
}

/** Passes the answer of another replica on, and keeps the receipt handles that are in it. */
export class PassingWriter implements StreamWriter<Buffer> {
  readonly handles: string[] = [];
  /** Of how many of them the client was there. */
  sent = 0;
  readonly #writer: StreamWriter<Buffer>;

  constructor(writer: StreamWriter<Buffer>) {
    this.#writer = writer;
  }

  write(part: Buffer): boolean {
    const handle = readReceiptHandle(part);
    if (handle !== null) {
      this.handles.push(handle);
      if (!this.#writer.closed) this.sent++;
    }
    return this.#writer.write(part);
  }

  drained(): Promise<void> {
    return this.#writer.drained();
  }

  get pending(): number {
    return this.#writer.pending;
  }

  get pendingBytes(): number {
    return this.#writer.pendingBytes;
  }

  get closed(): boolean {
    return this.#writer.closed;
  }
}

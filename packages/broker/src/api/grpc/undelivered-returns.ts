import { errorText } from '@raftmq/base';
import {
  consumeLimits,
  encodeChangeInvisibleDurationRequest,
  encodeStatusResponse,
  grpcSdk,
  OK_STATUS,
  readReceiptHandle,
  type ReceiveMessageRequest,
} from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';
import { callOnBehalf, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { methodPath } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';
import { WrappingWriter } from './write-messages.js';

/** How undelivered messages are released. */
interface Return {
  readonly invisibleMs: number;
  readonly countsAsAttempt: boolean;
}

/** The client disconnected before the write: redeliver immediately. */
const NOT_SENT: Return = { invisibleMs: 0, countsAsAttempt: false };
/** A message may itself have broken the response; uncounted, it would be redelivered forever. */
const CUT_OFF: Return = {
  invisibleMs: consumeLimits.abandonedVisibleAfterMs,
  countsAsAttempt: true,
};
const RETURN_TIMEOUT_MS = 5_000;

/**
 * Releases the messages of a ReceiveMessage response that did not reach the client. Runs on the
 * replica that the client is connected to, which need not be the leader.
 */
export class UndeliveredReturns {
  readonly #services: ApiServices;
  readonly #call: ApiCall;
  readonly #request: ReceiveMessageRequest;
  readonly #brokerGroup: string;

  /** @param brokerGroup the broker group that stores the messages */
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
   * Call after the last part of the response was written.
   * @param handles the receipt handles of all its messages, in order
   * @param sent how many messages were written while the client was connected
   */
  settle(handles: readonly string[], sent: number, writer: StreamWriter<Buffer>): void {
    if (sent < handles.length) {
      this.#services.probe.counts.receiveAborted++;
      this.#release(handles.slice(sent), NOT_SENT);
    }
    if (sent > 0) this.#watch(sent < handles.length ? handles.slice(0, sent) : handles, writer);
  }

  /** Watches for a loss after the write: the response may still be buffered or unread. */
  #watch(handles: readonly string[], writer: StreamWriter<Buffer>): void {
    const { autoRenew, attemptId } = this.#request;
    const { context, hops } = this.#call;
    const { clock } = this.#services;
    const mayRetry = attemptId !== null && grpcSdk.retriesLostReceives(this.#call);
    if (mayRetry && !autoRenew) return;
    const sentAtMs = clock.monotonicMs();
    const lost = (isCertain: boolean): void => {
      const doubt = inDoubt(clock.monotonicMs() - sentAtMs);
      // A retry gets the messages sooner, and invalidates these handles. But an SDK does not retry
      // if its assignment has changed, and the lease would then be renewed for hours.
      if (mayRetry) clock.setTimer(doubt.invisibleMs, () => this.#lost(handles, CUT_OFF));
      else this.#lost(handles, isCertain ? CUT_OFF : doubt);
    };
    const cutOff = (): void => lost(true);
    if (writer.closed) cutOff();
    else if (autoRenew || hops > 0) {
      context.watchResponse((loss) => {
        if (loss === 'cut off') cutOff();
        // A forwarding replica never closes the connection mid-response, so it was killed.
        else if (autoRenew && (loss === 'broken' || hops > 0)) lost(false);
      });
    } else {
      // The messages reappear after the client's invisible duration, so a longer watch is not
      // needed.
      context.signal.addEventListener('abort', cutOff);
    }
  }

  #lost(handles: readonly string[], options: Return): void {
    this.#services.probe.counts.receiveLost++;
    this.#release(handles, options);
  }

  #release(handles: readonly string[], { invisibleMs, countsAsAttempt }: Return): void {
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
          'failed to release an undelivered message; it reappears when its lease expires',
        );
      });
    }
  }
}

/**
 * The client may be processing the messages: keep them invisible for the initial duration and stop
 * renewing. Their receipt handles stay valid until redelivery.
 */
function inDoubt(ageMs: number): Return {
  const { autoRenewInvisibleMs, abandonedVisibleAfterMs } = consumeLimits;
  const invisibleMs = Math.max(abandonedVisibleAfterMs, Math.ceil(autoRenewInvisibleMs - ageMs));
  return { invisibleMs, countsAsAttempt: true };
}

/** Forwards another replica's response and collects the receipt handles in it. */
export class ForwardingWriter extends WrappingWriter implements StreamWriter<Buffer> {
  readonly handles: string[] = [];
  /** How many messages were written while the client was connected. */
  sent = 0;

  write(part: Buffer): boolean {
    const handle = readReceiptHandle(part);
    if (handle !== null) {
      this.handles.push(handle);
      if (!this.writer.closed) this.sent++;
    }
    return this.writer.write(part);
  }

  get closed(): boolean {
    return this.writer.closed;
  }
}

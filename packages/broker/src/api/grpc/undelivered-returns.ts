import { errorTable, errorText, isMqError, sleep } from '@raftmq/base';
import {
  consumeLimits,
  encodeChangeInvisibleDurationRequest,
  encodeStatusResponse,
  grpcSdk,
  OK_STATUS,
  peekStatusCode,
  readReceiptHandle,
  type ReceiveMessageRequest,
} from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';
import { callOnBehalf, withEnvelope, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { returnFailedReceive } from './change-invisible-duration.js';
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
const RETURN_PAUSE_MS = 1_000;
const OUTCOME_UNKNOWN = errorTable.REQUEST_TIMEOUT.status;
/** After these, a later leader may still accept a return. */
const NO_LEADER: readonly unknown[] = [errorTable.HA_NOT_AVAILABLE.status, OUTCOME_UNKNOWN];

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

  /**
   * Call if the client got no message. A leader that has failed may still have leased some, and the
   * next one would renew them for `renewUnseenMs`, unless the SDK repeats its attempt id. Only this
   * replica knows that no listener has them.
   * @param code the status of the response
   */
  withoutMessages(code: number | null, pollingMs: number): void {
    const call = this.#call;
    const { autoRenew, attemptId } = this.#request;
    if (!autoRenew || attemptId === null || call.hops > 0) return;
    if (grpcSdk.retriesLostReceives(call)) return;
    if (code === OUTCOME_UNKNOWN || this.#services.forwarder.wasInterrupted(call))
      void this.#returnAttempt(withEnvelope(call, { failedReceive: { attemptId, pollingMs } }));
  }

  /** Waits in the forwarder, whose limit thus applies, until a leader responds or the leases end. */
  async #returnAttempt(failed: ApiCall): Promise<void> {
    const services = this.#services;
    const { clock, forwarder, settings } = services;
    const { topic, group } = this.#request;
    const noMessage = { messageId: '', receiptHandle: '', liteTopic: null };
    const change = { group, topic, ...noMessage, invisibleMs: 0, suspend: true };
    const bytes = encodeChangeInvisibleDurationRequest(change);
    const untilMs = clock.monotonicMs() + settings.renewUnseenMs;
    while (clock.monotonicMs() < untilMs && !services.draining()) {
      const call = this.#changeOnBehalf(failed);
      const code = await forwarder
        .unary(call, bytes, this.#brokerGroup, () => returnFailedReceive(services, call, change))
        .then(peekStatusCode, (error: unknown) => isMqError(error) && error.status);
      if (!NO_LEADER.includes(code)) return;
      await sleep(clock, RETURN_PAUSE_MS);
    }
  }

  #changeOnBehalf(call: ApiCall): ApiCall {
    const deadlineMs = this.#services.clock.wallMs() + RETURN_TIMEOUT_MS;
    return callOnBehalf(call, methodPath('ChangeInvisibleDuration'), deadlineMs);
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
    const { forwarder, messaging, logger } = this.#services;
    const call = this.#changeOnBehalf(this.#call);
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
  /** The status of the response; null before its first part. */
  code: number | null = null;

  write(part: Buffer): boolean {
    this.code ??= peekStatusCode(part);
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

import { type LoggedMessage } from './logged-message.js';

type Protocol = 'grpc' | 'remoting';

/** A message that a producer wants stored. */
interface SentMessage {
  readonly topic: string;
  /** A gRPC retry is deduplicated. A remoting retry is a new request, and may be stored again. */
  readonly protocol: Protocol;
  attempts: number;
  /** Attempts that had no effect for certain. */
  refused: number;
  acked: boolean;
}

/** The send attempts of all producers, and their outcomes. */
export class SendHistory {
  readonly #messages = new Map<string, SentMessage>();
  /** Largest acknowledged offset, by queue; see {@link queueKey}. */
  readonly #ackedOffsets = new Map<string, number>();
  readonly confirmedIds = new Set<string>();
  #losses = 0;
  ackedCount = 0;
  /** The part of `ackedCount` that remoting producers sent. */
  remotingAckedCount = 0;

  get messageIds(): Iterable<string> {
    return this.#messages.keys();
  }

  /** Identifies a queue. The key changes when the topic is recreated or the log loses its end. */
  queueKey({ topic, topicEpoch, queueId }: LoggedMessage): string {
    return `${topic}/${topicEpoch}/${queueId}/${this.#losses}`;
  }

  /** The log has lost its end, and with it the only copies of these messages. */
  lost(messageIds: readonly string[]): void {
    this.#losses++;
    for (const id of messageIds) this.#messages.get(id)!.acked = false;
  }

  known(messageId: string): SentMessage | undefined {
    return this.#messages.get(messageId);
  }

  /**
   * Records one more attempt for these messages.
   * @returns the offsets acknowledged so far, by {@link queueKey}
   */
  attempt(
    topic: string,
    messageIds: readonly string[],
    protocol: Protocol = 'grpc',
  ): ReadonlyMap<string, number> {
    for (const id of messageIds) {
      const known = this.#messages.get(id);
      if (known === undefined)
        this.#messages.set(id, { topic, protocol, attempts: 1, refused: 0, acked: false });
      else known.attempts++;
    }
    return new Map(this.#ackedOffsets);
  }

  /** Records an acknowledged send. */
  acked(first: LoggedMessage, messageIds: readonly string[]): void {
    this.ackedTimed(messageIds);
    const key = this.queueKey(first);
    const firstOffset = first.queueOffset;
    const lastOffset = firstOffset + messageIds.length - 1;
    this.#ackedOffsets.set(key, Math.max(lastOffset, this.#ackedOffsets.get(key) ?? -1));
  }

  /** Records an acknowledged send whose messages may not be in a queue yet. */
  ackedTimed(messageIds: readonly string[]): void {
    for (const id of messageIds) this.#messages.get(id)!.acked = true;
    this.ackedCount += messageIds.length;
    if (this.known(messageIds[0]!)?.protocol === 'remoting')
      this.remotingAckedCount += messageIds.length;
  }

  /** Records the response to a send. A synchronous master confirms it unless it reports a failure. */
  confirmed(messageIds: readonly string[], result: { readonly slaveFailure?: string }): void {
    if (result.slaveFailure === undefined) for (const id of messageIds) this.confirmedIds.add(id);
  }

  refused(messageIds: readonly string[]): void {
    for (const id of messageIds) this.#messages.get(id)!.refused++;
  }
}

/*
 * What one application has sent and received, and the figures that follow from it. It is pure: all
 * times are inputs, in milliseconds of one clock.
 *
 * A message belongs to the period in which the application first tried to send it, however late it
 * is acknowledged or received. The application repeats a failed send with the same body, and has one
 * send in flight for each key.
 */

/** From `fromMs`, inclusive, until `toMs`, exclusive. */
export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface BrokerGroupSpan extends Span {
  readonly brokerGroup: string;
}

/** The time of one event, including the recovery from it. */
export interface Period extends Span {
  /** Producers that pause for longer miss the limit themselves: it is not held against consumers. */
  readonly pauseMsMax: number;
  /** While a broker group is down, its messages may wait. */
  readonly down?: BrokerGroupSpan;
  /** While a broker group is drained, it must get no unordered message. */
  readonly drained?: BrokerGroupSpan;
}

/** What an application has experienced in a period. Each consumer group counts separately. */
export interface Figures {
  readonly acknowledged: number;
  /** Acknowledged, and never received. */
  readonly lost: number;
  /** First received after a later message of the same key. */
  readonly reordered: number;
  /** Deliveries after the first. */
  readonly repeated: number;
  /** Stored on a drained broker group. */
  readonly misplaced: number;
  readonly failedCalls: number;
  /** The longest pause of each producer and consumer that was active. */
  readonly pausesMs: Readonly<Record<string, number>>;
  /** The number of messages above the period's limit, for those that have any. */
  readonly lateMessages: Readonly<Record<string, number>>;
}

/** The messages of one producer, which has a topic of its own. */
export interface Stream {
  readonly topic: string;
  /** The producer's name in {@link Figures.pausesMs}. */
  readonly role: string;
  readonly isOrdered: boolean;
  /** The time for which the broker is meant to hold a message back. */
  readonly delayMs: number;
}

interface Message {
  readonly body: string;
  readonly stream: Stream;
  readonly key: number;
  readonly number: number;
  readonly begunAtMs: number;
  /** The message before it with the same key, if the stream is ordered. */
  readonly previous: Message | undefined;
  readonly brokerGroups: Set<string>;
  acknowledgedAtMs?: number;
}

interface Receipt {
  readonly atMs: number;
  readonly isOvertaken: boolean;
  repeats: number;
}

/** One consumer group's view of one topic. */
interface Subscription {
  readonly group: string;
  readonly role: string;
  /** Earlier messages precede the consumer's start position. */
  fromMs: number;
  readonly receipts: Map<Message, Receipt>;
  /** By key. */
  readonly highestNumbers: Map<number, number>;
}

const isWithin = (atMs: number, { fromMs, toMs }: Span): boolean => atMs >= fromMs && atMs < toMs;

/** The length of a span, without the parts in which one of `excused` lasts. */
function lengthMs({ fromMs, toMs }: Span, excused: readonly Span[]): number {
  let totalMs = 0;
  let atMs = fromMs;
  for (const span of excused.toSorted((a, b) => a.fromMs - b.fromMs)) {
    totalMs += Math.max(0, Math.min(span.fromMs, toMs) - atMs);
    atMs = Math.max(atMs, span.toMs);
  }
  return totalMs + Math.max(0, toMs - atMs);
}

/** An ordered send needs the broker group of its key. Any other send can use another. */
function sendPauseMs(
  message: Message,
  { down }: Period,
  nowMs: number,
  idle: readonly Span[],
): number {
  const isOnDown = (one?: Message) => down !== undefined && one?.brokerGroups.has(down.brokerGroup);
  const mayWait = message.stream.isOrdered && (isOnDown(message) || isOnDown(message.previous));
  const span = { fromMs: message.begunAtMs, toMs: message.acknowledgedAtMs ?? nowMs };
  return lengthMs(span, mayWait ? [...idle, down!] : idle);
}

/** The time from the first attempt to send a message until its first delivery, less its delay. */
function deliveryPauseMs(
  message: Message,
  atMs: number,
  { down, pauseMsMax }: Period,
  idle: readonly Span[],
): number {
  const { begunAtMs, acknowledgedAtMs = atMs, brokerGroups, stream } = message;
  const sentAtMs = acknowledgedAtMs - begunAtMs > pauseMsMax ? acknowledgedAtMs : begunAtMs;
  const mayWait =
    brokerGroups.size === 1 && down !== undefined && brokerGroups.has(down.brokerGroup);
  return lengthMs(
    { fromMs: sentAtMs + stream.delayMs, toMs: atMs },
    mayWait ? [...idle, down] : idle,
  );
}

export class Ledger {
  /** By body. */
  readonly #messages = new Map<string, Message>();
  /** By topic and key. */
  readonly #newest = new Map<string, Message>();
  /** By topic, and then by consumer group. */
  readonly #subscriptions = new Map<string, Map<string, Subscription>>();
  readonly #failuresAtMs: number[] = [];
  readonly #idleSpans: (Span & { readonly group: string | undefined })[] = [];

  /** From now on, a consumer group must receive the messages of a topic that are begun at `fromMs` or later. */
  subscribe(group: string, topic: string, role: string, fromMs: number): void {
    const groups = this.#subscriptions.get(topic) ?? new Map<string, Subscription>();
    groups.set(group, { group, role, fromMs, receipts: new Map(), highestNumbers: new Map() });
    this.#subscriptions.set(topic, groups);
  }

  /** Lowers the `fromMs` of a subscription. */
  expectFrom(group: string, topic: string, fromMs: number): void {
    const subscription = this.#subscriptions.get(topic)!.get(group)!;
    subscription.fromMs = Math.min(subscription.fromMs, fromMs);
  }

  /** Records the first attempt to send a message. @returns its body */
  begin(stream: Stream, key: number, atMs: number): string {
    const number = this.#messages.size;
    const body = `${stream.topic}:${number}`;
    const lane = `${stream.topic}:${key}`;
    const previous = stream.isOrdered ? this.#newest.get(lane) : undefined;
    const brokerGroups = new Set<string>();
    const message = { body, stream, key, number, begunAtMs: atMs, previous, brokerGroups };
    this.#messages.set(body, message);
    this.#newest.set(lane, message);
    return body;
  }

  acknowledge(body: string, atMs: number): void {
    this.#message(body).acknowledgedAtMs = atMs;
  }

  /** Records a call that has returned an error to the application. */
  fail(atMs: number): void {
    this.#failuresAtMs.push(atMs);
  }

  /**
   * Records a time in which the application does not run by its own choice. That is no pause.
   * @param group only the consumer of this group is idle
   */
  idle(span: Span, group?: string): void {
    this.#idleSpans.push({ ...span, group });
  }

  /** @throws if the message was never sent, or the group does not subscribe to its topic */
  receive(group: string, body: string, atMs: number): void {
    const message = this.#message(body);
    const subscription = this.#subscriptions.get(message.stream.topic)?.get(group);
    if (subscription === undefined) throw new Error(`${group} does not subscribe to ${body}`);
    const { receipts, highestNumbers } = subscription;
    const earlier = receipts.get(message);
    if (earlier !== undefined) {
      earlier.repeats++;
      return;
    }
    const highest = Math.max(highestNumbers.get(message.key) ?? 0, message.number);
    highestNumbers.set(message.key, highest);
    const isOvertaken = message.stream.isOrdered && message.number < highest;
    receipts.set(message, { atMs, isOvertaken, repeats: 0 });
  }

  /** Records where a copy of a message is stored. Clients cannot tell, because brokers forward sends. */
  locate(body: string, brokerGroup: string): void {
    this.#message(body).brokerGroups.add(brokerGroup);
  }

  /**
   * The producers that still wait for a send from before `toMs`, and the consumers that lack a message
   * that was begun at `fromMs` or later, and due before `toMs`.
   */
  unfinished({ fromMs, toMs }: Span): string[] {
    const roles = new Set<string>();
    for (const message of this.#begunIn({ fromMs: -Infinity, toMs })) {
      if (message.acknowledgedAtMs === undefined) roles.add(message.stream.role);
      else if (message.begunAtMs >= fromMs && message.begunAtMs + message.stream.delayMs < toMs)
        for (const { role, receipts } of this.#subscribersOf(message))
          if (!receipts.has(message)) roles.add(role);
    }
    return [...roles];
  }

  /** @param nowMs what has not been acknowledged by then still pauses, and what has not been received is lost */
  figures(period: Period, nowMs: number): Figures {
    const counts = { acknowledged: 0, lost: 0, reordered: 0, repeated: 0, misplaced: 0 };
    const pausesMs: Record<string, number> = {};
    const lateMessages: Record<string, number> = {};
    const pause = (role: string, ms: number): void => {
      pausesMs[role] = Math.max(pausesMs[role] ?? 0, Math.round(ms));
      if (ms > period.pauseMsMax) lateMessages[role] = (lateMessages[role] ?? 0) + 1;
    };
    const { drained } = period;
    // A producer begins no message while an earlier send still waits, so it pauses in this period too.
    for (const message of this.#begunIn({ fromMs: -Infinity, toMs: period.fromMs })) {
      const endMs = Math.min(message.acknowledgedAtMs ?? nowMs, period.toMs);
      if (endMs > period.fromMs) pause(message.stream.role, endMs - period.fromMs);
    }
    for (const message of this.#begunIn(period)) {
      const { stream, begunAtMs, brokerGroups } = message;
      pause(stream.role, sendPauseMs(message, period, nowMs, this.#idleSpansOf()));
      if (message.acknowledgedAtMs === undefined) continue;
      counts.acknowledged++;
      if (drained && !stream.isOrdered && isWithin(begunAtMs, drained))
        counts.misplaced += Number(brokerGroups.has(drained.brokerGroup));
      for (const { group, role, receipts } of this.#subscribersOf(message)) {
        const receipt = receipts.get(message);
        counts.lost += Number(receipt === undefined);
        if (receipt === undefined) continue;
        counts.reordered += Number(receipt.isOvertaken);
        counts.repeated += receipt.repeats;
        pause(role, deliveryPauseMs(message, receipt.atMs, period, this.#idleSpansOf(group)));
      }
    }
    const failedCalls = this.#failuresAtMs.filter((atMs) => isWithin(atMs, period)).length;
    return { ...counts, failedCalls, pausesMs, lateMessages };
  }

  /** Without a group, those of the producers. */
  #idleSpansOf(group?: string): Span[] {
    return this.#idleSpans.filter((span) => span.group === undefined || span.group === group);
  }

  #message(body: string): Message {
    const message = this.#messages.get(body);
    if (message === undefined) throw new Error(`the message "${body}" was never sent`);
    return message;
  }

  #begunIn(span: Span): Message[] {
    return [...this.#messages.values()].filter(({ begunAtMs }) => isWithin(begunAtMs, span));
  }

  #subscribersOf({ stream, begunAtMs }: Message): Subscription[] {
    const all = this.#subscriptions.get(stream.topic)?.values() ?? [];
    return [...all].filter(({ fromMs }) => begunAtMs >= fromMs);
  }
}

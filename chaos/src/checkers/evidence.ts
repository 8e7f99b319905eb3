import {
  only,
  type Ack,
  type Delivery,
  type Event,
  type Send,
  type Span,
  type Stored,
} from '../history/events.js';
import { allowedFailoverLosses } from './failovers.js';
import { type Finding, type Guarantees, type Rule } from './rules.js';

/** All events of one message. */
export interface MessageHistory {
  readonly id: string;
  send: Send | null;
  /** In order of arrival. */
  readonly deliveries: Delivery[];
  /** The first successful ack that a power loss cannot have undone. */
  ack: Ack | null;
  /** The distinct positions at which the final read found the message. */
  readonly places: Stored[];
}

/** A history indexed by message, and the findings of the checkers. */
export class Evidence {
  readonly messageHistories = new Map<string, MessageHistory>();
  /** In order of arrival. */
  readonly deliveries: readonly Delivery[];
  readonly findings: Finding[] = [];
  /** See {@link allowedFailoverLosses}. */
  readonly failoverLosses: ReadonlyMap<Span, number> = new Map();
  readonly #guarantees: Guarantees;
  readonly #blackouts: readonly Span[];
  /** The times in which a promotion may undo calls other than sends. */
  readonly #promotions: readonly Span[];

  constructor(events: readonly Event[], guarantees: Guarantees) {
    this.#guarantees = guarantees;
    this.#blackouts = guarantees.blackoutLossMs > 0 ? only(events, 'blackout') : [];
    const { promotionLossMs = 0 } = guarantees;
    this.#promotions = only(events, 'fault')
      .filter(({ kind }) => promotionLossMs > 0 && kind.startsWith('promote'))
      .map(({ fromMs, wholeMs }) => ({ fromMs: fromMs - promotionLossMs, toMs: wholeMs }));
    this.deliveries = only(events, 'delivery').sort((a, b) => a.toMs - b.toMs);
    for (const send of only(events, 'send')) this.#messageHistory(send.id).send = send;
    for (const delivery of this.deliveries)
      this.#messageHistory(delivery.id).deliveries.push(delivery);
    for (const ack of only(events, 'ack')) {
      const messageHistory = this.#messageHistory(ack.id);
      if (
        ack.outcome === 'ok' &&
        this.isGuaranteed(ack) &&
        ack.toMs < (messageHistory.ack?.toMs ?? Infinity)
      )
        messageHistory.ack = ack;
    }
    for (const stored of only(events, 'stored')) {
      const { places } = this.#messageHistory(stored.id);
      if (!places.some(({ queue, offset }) => queue === stored.queue && offset === stored.offset))
        places.push(stored);
    }
    const undone = [...this.messageHistories.values()].flatMap(({ send, places }) =>
      send?.outcome === 'ok' &&
      !places.some(({ offset }) => offset === send.offset) &&
      this.isGuaranteed(send)
        ? [send]
        : [],
    );
    this.failoverLosses = allowedFailoverLosses(undone, events, guarantees.failoverLossMs);
  }

  /** The majority power loss that may have undone the effect of `call`, if any. */
  blackoutAfter(call: Span): Span | undefined {
    const { blackoutLossMs } = this.#guarantees;
    return this.#blackouts.find(
      (cut) => call.toMs >= cut.fromMs - blackoutLossMs && call.fromMs <= cut.toMs,
    );
  }

  /** Whether the result of `call` is guaranteed to survive all faults in the history. */
  isGuaranteed(call: Span & { readonly op: Event['op'] }): boolean {
    const overlaps = ({ fromMs, toMs }: Span): boolean =>
      call.toMs >= fromMs && call.fromMs <= toMs;
    if (call.op !== 'send' && this.#promotions.some(overlaps)) return false;
    return this.blackoutAfter(call) === undefined && !this.failoverLosses.has(call);
  }

  /** Whether the protocol of a message's workload allows this kind of duplicate. */
  allowsDuplicate({ workload }: Send, rule: 'duplicated' | 'repeated'): boolean {
    return this.#guarantees.duplicates?.[workload]?.includes(rule) === true;
  }

  find(rule: Rule, atMs: number | null, text: string, excused = false): void {
    this.findings.push({
      rule,
      atMs,
      text,
      allowed: excused || this.#guarantees.notPromised.includes(rule),
    });
  }

  #messageHistory(id: string): MessageHistory {
    let messageHistory = this.messageHistories.get(id);
    if (messageHistory === undefined)
      this.messageHistories.set(
        id,
        (messageHistory = { id, send: null, deliveries: [], ack: null, places: [] }),
      );
    return messageHistory;
  }
}

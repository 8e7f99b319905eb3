import { type CancelTimer, type Clock } from '@raftmq/base';
import { type EventContent } from './audit-event.js';

interface Repeated {
  readonly event: EventContent;
  /** Occurrences that have not been written. */
  count: number;
}

interface EventLimiterOptions {
  readonly clock: Clock;
  readonly intervalMs: number;
  /** The number of different events that one source may write in an interval. */
  readonly eventsPerSourceMax: number;
  readonly write: (event: EventContent, count: number) => void;
}

/** The limit on tracked events of all sources. Beyond it, each source gets one. */
const EVENTS_MAX = 5_000;
/** Further sources share one entry. */
const SOURCES_MAX = 5_000;
const OTHERS = '\n';

/**
 * Rate-limits repeated events for each source separately, so that a noisy source hides no other.
 * The first occurrence of an event is written at once. Repetitions are counted, and written as one
 * event per interval, so the counts of all written events add up to the number of occurrences.
 */
export class EventLimiter {
  readonly #options: EventLimiterOptions;
  readonly #sources = new Map<string, Map<string, Repeated>>();
  #size = 0;
  #cancelFlush: CancelTimer | null = null;

  constructor(options: EventLimiterOptions) {
    this.#options = options;
  }

  /** @param describe called only for an event that is not yet tracked */
  add(source: string, key: string, describe: () => EventContent): void {
    const { clock, intervalMs, eventsPerSourceMax, write } = this.#options;
    const isTracked = this.#sources.size < SOURCES_MAX || this.#sources.has(source);
    let events = this.#sources.get(isTracked ? source : OTHERS);
    if (events === undefined)
      this.#sources.set(isTracked ? source : OTHERS, (events = new Map<string, Repeated>()));
    const hasCapacity = events.size < (this.#size < EVENTS_MAX ? eventsPerSourceMax : 1);
    const known = events.get(key) ?? (hasCapacity ? undefined : events.get(OTHERS));
    if (known !== undefined) {
      known.count++;
      return;
    }
    const event = describe();
    if (hasCapacity) {
      events.set(key, { event, count: 0 });
      write(event, 1);
    } else {
      const details = { ...event.details, summary: 'this and other requests' };
      events.set(OTHERS, { event: { ...event, details }, count: 1 });
    }
    this.#size++;
    this.#cancelFlush ??= clock.setTimer(intervalMs, () => this.#flush());
  }

  /** Writes the repetitions that are left. */
  close(): void {
    this.#flush();
    this.#cancelFlush?.();
  }

  #flush(): void {
    const { clock, intervalMs, write } = this.#options;
    for (const [source, events] of this.#sources) {
      for (const [key, repeated] of events) {
        if (repeated.count > 0) write(repeated.event, repeated.count);
        if ((repeated.count === 0 || key === OTHERS) && events.delete(key)) this.#size--;
        repeated.count = 0;
      }
      if (events.size === 0) this.#sources.delete(source);
    }
    this.#cancelFlush?.();
    this.#cancelFlush = this.#size === 0 ? null : clock.setTimer(intervalMs, () => this.#flush());
  }
}

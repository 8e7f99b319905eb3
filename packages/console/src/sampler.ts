import { type Identity } from '@raftmq/client';
import { type Caller } from './caller.js';
import { History, type HistoryPoint, type Subject } from './history.js';

export const SAMPLE_INTERVAL_MS = 5_000;
const MAX_HISTORIES = 8;
/** Sampling with a user's credentials stops this long after the user has last looked at a chart. */
const UNREAD_MS = 15 * 60_000;
/** Without access control, a history that is not read is still sampled at every sixth interval. */
const UNREAD_INTERVALS = 6;
const EVERYTHING = 'everything';

interface Audience {
  readonly history: History;
  /** Null while sampling is stopped. */
  source: { readonly caller: Caller; readonly release: () => void } | null;
  readAtMs: number;
}

/** Callers with the same result may see the same. Null for a caller who may see nothing. */
function audienceOf(caller: Caller, { mode, user }: Identity): string | null {
  // An unconfirmed Super user may have been deleted, and must not see the samples of the others.
  if (mode !== 'enforce' || (user?.type === 'Super' && caller.isConfirmed)) return EVERYTHING;
  return user === null ? null : caller.key;
}

/**
 * Samples rates and lag for charts, once per interval however many browsers are open.
 *
 * All Super users share one history, and every other user has a separate one, which is sampled with
 * that user's credentials. A history therefore holds only what the brokers showed to its readers.
 * At the limit, the history that was read least recently is dropped.
 */
export class Sampler {
  readonly #anonymous: Caller;
  readonly #audiences = new Map<string, Audience>();
  #timer: NodeJS.Timeout | undefined;
  #ticks = 0;

  constructor(anonymous: Caller) {
    this.#anonymous = anonymous;
  }

  get seriesCount(): number {
    return [...this.#audiences.values()].reduce((all, one) => all + one.history.seriesCount, 0);
  }

  start(intervalMs: number): void {
    this.#timer = setInterval(() => void this.#tick(), intervalMs);
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const audience of this.#audiences.values()) stopSampling(audience);
  }

  /** See {@link History.read}. The caller must be admitted. */
  read(caller: Caller, identity: Identity, subject: Subject): Promise<HistoryPoint[]> {
    const audience = this.#join(audienceOf(caller, identity)!, caller);
    audience.readAtMs = Date.now();
    audience.history.isRestricted = identity.restricted;
    return audience.history.read(caller, subject);
  }

  /** Stops using the credentials of a caller who has logged out. */
  forget(caller: Caller): void {
    for (const audience of this.#audiences.values())
      if (audience.source?.caller === caller) stopSampling(audience);
  }

  #join(key: string, caller: Caller): Audience {
    const audience = this.#audiences.get(key) ?? {
      history: new History(),
      source: null,
      readAtMs: Date.now(),
    };
    audience.source ??= { caller, release: caller.retain() };
    this.#audiences.delete(key);
    this.#audiences.set(key, audience);
    if (this.#audiences.size > MAX_HISTORIES) {
      const [oldestKey, oldest] = this.#audiences.entries().next().value!;
      stopSampling(oldest);
      this.#audiences.delete(oldestKey);
    }
    return audience;
  }

  async #tick(): Promise<void> {
    const isUnreadTurn = this.#ticks++ % UNREAD_INTERVALS === 0;
    // In audit mode, anonymous samples would fill the list of clients that would be refused.
    if (isUnreadTurn && (await identityOf(this.#anonymous))?.mode === 'off')
      this.#join(EVERYTHING, this.#anonymous);
    const samples = [...this.#audiences].map(async ([key, audience]) => {
      const caller = audience.source?.caller;
      const isUnread = Date.now() - audience.readAtMs > UNREAD_MS;
      if (caller === undefined || (isUnread && !isUnreadTurn)) return;
      const identity = await identityOf(caller);
      const hasLeft = isUnread && identity?.mode !== 'off';
      if (hasLeft || identity === null || audienceOf(caller, identity) !== key)
        stopSampling(audience);
      else await audience.history.sample(caller);
    });
    await Promise.all(samples);
  }
}

const identityOf = (caller: Caller): Promise<Identity | null> =>
  caller.identify().catch(() => caller.known);

function stopSampling(audience: Audience): void {
  audience.source?.release();
  audience.source = null;
}

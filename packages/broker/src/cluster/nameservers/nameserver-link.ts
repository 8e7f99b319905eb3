import {
  LogRateLimiter,
  Slicer,
  type CancelTimer,
  type Clock,
  errorText,
  type Logger,
  type Steps,
} from '@raftmq/base';
import {
  NAMESRV_SERVICE,
  type AccessQuestion,
  type AccessVerdict,
  type ReachedShare,
  type RegistrationAck,
  type RouteTopic,
} from '@raftmq/protocol';
import {
  loadService,
  RpcChannel,
  type CallSigner,
  type TlsDialer,
  type RpcStream,
  type TlsRefusal,
} from '@raftmq/rpc';
import { type Registration } from './broker-registration.js';

export interface NameserverLinkOptions {
  readonly address: string;
  /**
   * Builds the current registration; called before each send.
   * @param knownVersion the NameServer's topics version; null = none
   */
  readonly registration: (knownVersion: number | null) => Registration;
  /** Signs calls with the cluster secret. */
  readonly sign?: CallSigner | undefined;
  /** Default: plaintext. */
  readonly tls?: TlsDialer | null | undefined;
  /** The broker's `accessControl` setting, and its responses to the NameServer's questions. */
  readonly access?:
    | { readonly mode: string; readonly decide: (question: AccessQuestion) => AccessVerdict }
    | undefined;
  /** Called if the leader of this term has registered members that omit this replica. */
  readonly onOmitted?:
    ((known: { term: number; memberIds: readonly number[] }) => void) | undefined;
  /** Called with `RegistrationAck.conflicts`, unless that is empty. */
  readonly onConflicts?: ((addresses: readonly string[]) => void) | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly intervalMs: number;
}

type RegisterStream = RpcStream<Buffer, Buffer>;

const RETRY_MIN_MS = 100;
/** A restarted NameServer gives no routes until all broker groups have registered again. */
const RETRY_MAX_MS = 1_000;
/** The broker that a registration was refused for may stop at any time. */
const CONFLICT_RETRY_MS = 1_000;
const KEEPALIVE_MS = 10_000;
const TOPICS_PER_STEP = 64;
const LOG_INTERVAL_MS = 30_000;
/** Remoting clients wait 3 s for the response to a topic change. */
const ACK_TIMEOUT_MS = 1_500;

/** The Register stream to one NameServer, opened again whenever it breaks. */
export class NameserverLink {
  /** Whether the NameServer accepted the last registration that it responded to. */
  isRegistered = false;
  /** The NameServer's last known limit on topics; Infinity = unknown. */
  maxTopics = Infinity;
  readonly #options: NameserverLinkOptions;
  readonly #channel: RpcChannel;
  readonly #method = loadService(NAMESRV_SERVICE).get('Register')!;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #stream: RegisterStream | null = null;
  /** Topics version that the NameServer has from this stream. */
  #ackedVersion: number | null = null;
  /** The callers of `acknowledged`, and the topics version that each waits for. */
  readonly #waiting = new Map<() => void, number>();
  /** A wait has timed out, and the NameServer has not responded since. */
  #isSilent = false;
  #sentUnchanged = false;
  #isDue = false;
  #isSending = false;
  #omittedTopics = 0;
  #reachedShares: readonly ReachedShare[] = [];
  #tlsRefusals: readonly TlsRefusal[] = [];
  #retryMs = RETRY_MIN_MS;
  #cancelTimer: CancelTimer = () => undefined;
  #closed = false;

  constructor(options: NameserverLinkOptions) {
    this.#options = options;
    this.#channel = new RpcChannel({
      address: options.address,
      tls: options.tls ?? null,
      sign: options.sign,
      keepaliveMs: KEEPALIVE_MS,
      keepaliveTimeoutMs: KEEPALIVE_MS,
      reconnectMinMs: RETRY_MIN_MS,
      reconnectMaxMs: RETRY_MAX_MS,
    });
  }

  get address(): string {
    return this.#options.address;
  }

  /** The number of topics that have no route at the NameServer because of its limit. */
  get omittedTopics(): number {
    return this.isRegistered ? this.#omittedTopics : 0;
  }

  /** The callers that were at their share at the NameServer when it last responded. */
  get reachedShares(): readonly ReachedShare[] {
    return this.isRegistered ? this.#reachedShares : [];
  }

  /** The clients that the NameServer's TLS policy kept refusing when it last responded. */
  get tlsRefusals(): readonly TlsRefusal[] {
    return this.isRegistered ? this.#tlsRefusals : [];
  }

  start(): void {
    if (this.#closed) return;
    const stream = this.#channel.bidi(this.#method.path, { deadlineMs: null });
    this.#stream = stream;
    this.#ackedVersion = null;
    stream.listen({
      message: (bytes) => {
        const ack = this.#method.response.decode(bytes) as RegistrationAck;
        if (!ack.question) return this.#acked(ack);
        const verdict = this.#options.access?.decide(ack.question);
        if (verdict !== undefined) stream.write(this.#method.request.encode({ verdict }));
      },
      ended: () => stream.end(),
      closed: (failure) => this.#lost(stream, failure),
    });
    this.send();
  }

  /**
   * Registers now; without a stream, as soon as there is one. The next registration follows after
   * the interval.
   */
  send(): void {
    this.#isDue = true;
    if (!this.#isSending) void this.#sendWhileDue();
  }

  /**
   * Resolves when the NameServer has acknowledged this topics version, when the stream breaks, or
   * after a timeout. Resolves immediately while the NameServer is disconnected or silent.
   */
  async acknowledged(topicsVersion: number): Promise<void> {
    if (this.#stream === null || this.#closed || this.#isSilent) return;
    if (topicsVersion <= (this.#ackedVersion ?? -1)) return;
    let cancel: CancelTimer = () => undefined;
    await new Promise<void>((resolve) => {
      this.#waiting.set(resolve, topicsVersion);
      cancel = this.#options.clock.setTimer(ACK_TIMEOUT_MS, () => {
        this.#isSilent = true;
        this.#warn('routes may be outdated', `no response within ${ACK_TIMEOUT_MS} ms`);
        this.#release(Infinity);
      });
    });
    cancel();
  }

  close(): void {
    this.#release(Infinity);
    this.#closed = true;
    this.isRegistered = false;
    this.#cancelTimer();
    this.#stream?.end();
    this.#channel.close();
  }

  /** Ends the waits for this topics version and older ones. */
  #release(topicsVersion: number): void {
    for (const [resolve, wanted] of this.#waiting) {
      if (wanted > topicsVersion) continue;
      this.#waiting.delete(resolve);
      resolve();
    }
  }

  async #sendWhileDue(): Promise<void> {
    const { clock, intervalMs } = this.#options;
    this.#isSending = true;
    while (this.#isDue && this.#stream?.closed === false) {
      const stream = this.#stream;
      this.#isDue = false;
      this.#cancelTimer();
      this.#cancelTimer = clock.setTimer(intervalMs, () => this.send());
      const registration = this.#options.registration(this.#ackedVersion);
      const bytes = await new Slicer(clock, 'clients').run(this.#encode(registration));
      this.#sentUnchanged = registration.topicsUnchanged;
      if (!stream.closed) stream.write(bytes);
    }
    this.#isSending = false;
  }

  /** Protobuf messages that follow each other are read as one, with their lists joined. */
  *#encode(registration: Registration): Steps<Buffer> {
    const { request } = this.#method;
    const parts: Buffer[] = [];
    const topics: RouteTopic[] = [];
    for (const topic of registration.topics) {
      if (topics.push(topic) < TOPICS_PER_STEP) continue;
      parts.push(request.encode({ topics: topics.splice(0) }));
      yield;
    }
    const accessControl = this.#options.access?.mode ?? '';
    return Buffer.concat([...parts, request.encode({ ...registration, topics, accessControl })]);
  }

  #acked(ack: RegistrationAck): void {
    const { topicsVersion, refused, maxTopics = 0, omittedTopics = 0, conflicts = [] } = ack;
    const { address, logger, clock, onConflicts, onOmitted } = this.#options;
    const { term = 0, memberIds = [] } = ack;
    if (memberIds.length > 0 && !this.#closed) onOmitted?.({ term, memberIds });
    if (conflicts.length > 0 && !this.#closed) {
      onConflicts?.(conflicts);
      this.#cancelTimer();
      this.#cancelTimer = clock.setTimer(CONFLICT_RETRY_MS, () => this.send());
    }
    this.#isSilent = false;
    if (refused === '') {
      this.#release(topicsVersion);
      if (!this.isRegistered) logger.info({ namesrv: address }, 'registered');
      this.isRegistered = true;
      this.#retryMs = RETRY_MIN_MS;
      this.maxTopics = maxTopics > 0 ? maxTopics : Infinity;
      this.#omittedTopics = omittedTopics;
      this.#reachedShares = ack.reachedShares ?? [];
      this.#tlsRefusals = ack.tlsRefusals ?? [];
      // Changes cannot be applied to an incomplete list.
      this.#ackedVersion = omittedTopics > 0 ? null : topicsVersion;
      if (omittedTopics > 0)
        this.#warn(
          'topics have no route',
          `${omittedTopics} topics exceed maxTopics=${maxTopics} of the NameServer; delete topics or raise it`,
        );
      return;
    }
    this.isRegistered = false;
    this.#ackedVersion = null;
    this.#warn('registration refused', refused);
    // The NameServer may only lack the omitted topic list, so retry once with the full list.
    if (this.#sentUnchanged) this.send();
    else this.#release(Infinity);
  }

  #lost(stream: RegisterStream, failure: Error | null): void {
    if (stream !== this.#stream || this.#closed) return;
    this.#stream = null;
    this.#release(Infinity);
    this.isRegistered = false;
    this.#cancelTimer();
    this.#warn(
      'not connected to a NameServer',
      failure === null ? 'it ended the stream' : errorText(failure),
    );
    this.#cancelTimer = this.#options.clock.setTimer(this.#retryMs, () => this.start());
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MAX_MS);
  }

  #warn(message: string, reason: string): void {
    const suppressed = this.#logLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed === null) return;
    this.#options.logger.warn({ namesrv: this.#options.address, reason, suppressed }, message);
  }
}

import {
  errorText,
  flag,
  isMqError,
  LogRateLimiter,
  MqError,
  text,
  type Clock,
  type Logger,
  type ProbedMetric,
  type SettingsOf,
} from '@raftmq/base';
import { ClusterSecret } from './cluster-secret.js';
import { NO_PERMISSIONS, type Permission } from './permission.js';

/** What brokers and NameServers are told about who may call. */
export const accessSettings = {
  clusterSecretFile: text({
    default: '',
    doc: 'File with the secret by which brokers prove that they are brokers: the same for all brokers and NameServers, 32 characters or more. A second line is accepted too, while the secret changes. Empty = whoever says that he is a broker is believed.',
  }),
  trustUnsignedBrokers: flag({
    default: false,
    doc: 'Believe brokers without a right signature although there is a clusterSecretFile: only while a running cluster gets its first secret.',
  }),
} as const;

/** The ways into a broker or a NameServer. */
export type ApiName = 'grpc' | 'classic' | 'admin' | 'peer' | 'raft' | 'namesrv' | 'health';

/** One call, as the gate sees it. Valid only while the gate looks at it. */
export interface AuthRequest {
  readonly api: ApiName;
  /** Such as `SendMessage` or `PULL_MESSAGE`; the number of a classic request that is not known. */
  readonly method: string;
  /** `host:port` of the caller; of the client, when one of our brokers passes its call on. */
  readonly address: string;
  /** It comes from one of our brokers. What that one passes on has passed the gate there. */
  readonly isBroker: boolean;
  /** Only brokers may: the method is for them, or the call says that it was passed on. */
  readonly needsBroker: boolean;
  /** As presented and not checked, by the protocol's own names; empty = none. */
  credentials(): Readonly<Record<string, string>>;
  /** All that it needs; worked out now. @throws MqError for a request that cannot be read */
  permissions(): readonly Permission[];
}

/** Decides about a call, at once. @returns why not, mostly as UNAUTHORIZED; null = it may pass */
export type Policy = (attempt: AuthRequest) => MqError | null;

export interface AuthorizerOptions {
  readonly settings: SettingsOf<typeof accessSettings>;
  /** Left out: all may do everything that is not for brokers only. */
  readonly policy?: Policy | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

const LOG_INTERVAL_MS = 10_000;

/** The one place of a broker or a NameServer where a call is allowed or not (docs/adr/0023-one-authorizer.md). */
export class Authorizer {
  /** For this node's own calls; null = the cluster has none. */
  readonly secret: ClusterSecret | null;
  readonly #options: AuthorizerOptions;
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #refused = new Map<ApiName, number>();
  #unsigned = 0;

  /** @throws MqError CONFIG_INVALID for a file that holds no secret */
  constructor(options: AuthorizerOptions) {
    const { clusterSecretFile } = options.settings;
    this.#options = options;
    this.secret = clusterSecretFile === '' ? null : new ClusterSecret(clusterSecretFile);
  }

  /** Whether a caller who says that he is one of our brokers is believed. @param signature of words and body; '' = none */
  verifySignature(signature: string, words: string, body: Buffer | null): boolean {
    if (this.secret?.hasSigned(signature, words, body) === true) return true;
    if (this.secret !== null && !this.#options.settings.trustUnsignedBrokers) return false;
    this.#unsigned++;
    return true;
  }

  /** Decides, and counts and logs a refusal. A policy that throws refuses. @returns null = it may pass */
  refusalOf(attempt: AuthRequest): MqError | null {
    const refusal = this.#decide(attempt);
    if (refusal === null) return null;
    const { api, method, address } = attempt;
    this.#refused.set(api, (this.#refused.get(api) ?? 0) + 1);
    const suppressed = this.#logRateLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed !== null) {
      const reason = errorText(refusal.cause ?? refusal);
      this.#options.logger.warn({ api, method, address, reason, suppressed }, 'call refused');
    }
    return refusal;
  }

  /** The same for the first frame of a connection to the raft port. */
  refusalOfHello(address: string, signature: string, words: string): MqError | null {
    return this.refusalOf({
      api: 'raft',
      method: 'Hello',
      address,
      isBroker: this.verifySignature(signature, words, null),
      needsBroker: true,
      credentials: () => ({}),
      permissions: NO_PERMISSIONS,
    });
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_access_refused_total',
        help: 'Calls that were not allowed, by the door that they came to.',
        kind: 'counter',
        labels: ['door'],
        read: () => Array.from(this.#refused, ([api, value]) => ({ labels: { api }, value })),
      },
      {
        name: 'raftmq_access_unsigned_total',
        help: 'Calls that were believed to come from a broker without proof: see the setting clusterSecretFile.',
        kind: 'counter',
        read: () => this.#unsigned,
      },
    ];
  }

  #decide(attempt: AuthRequest): MqError | null {
    if (attempt.needsBroker && !attempt.isBroker)
      return new MqError(
        'UNAUTHORIZED',
        'only brokers of this cluster may make this call or pass one on, and it has no right signature: give all brokers and NameServers the same clusterSecretFile',
      );
    try {
      return this.#options.policy?.(attempt) ?? null;
    } catch (cause) {
      if (isMqError(cause)) return cause;
      return new MqError('INTERNAL_ERROR', 'access could not be decided; the log says more', {
        cause,
      });
    }
  }
}

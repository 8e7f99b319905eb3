import { errorText, MqError, type Clock, type Logger, shellWord } from '@raftmq/base';
import { type QuotaLimits } from '@raftmq/broker-store/schema';
import {
  DEFAULT_QUOTA,
  QUOTA_FLAGS,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  type QuotaKind,
  type QuotaLimit,
} from '@raftmq/protocol';
import { type ClientConnection } from '@raftmq/rpc';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { Rate } from './rate.js';

/** The limit on tenants of one kind that only the default quota applies to. */
const TENANTS_MAX = 20_000;
/** The name of the tenant that all further tenants share. */
const OTHERS = '(others)';
const SWEEP_INTERVAL_MS = 1_000;

const UNITS: Readonly<Record<QuotaLimit, string>> = {
  sendMessagesPerSecond: 'messages sent per second',
  sendBytesPerSecond: 'bytes sent per second',
  consumeMessagesPerSecond: 'messages consumed per second',
  consumeBytesPerSecond: 'bytes consumed per second',
  connections: 'connections per broker',
  topics: 'topics',
  groups: 'consumer groups',
};

/** The refusal of one limit of one tenant. It is reused, because creating an error is costly. */
export class QuotaExceeded extends MqError {
  readonly kind: QuotaKind;
  /** The tenant, as the audit log names it. */
  readonly resource: string;
  /** The name of the quota that sets the limit: the tenant's, or the default. */
  readonly quota: string;
  readonly limit: QuotaLimit;
  /** The command that raises the limit. */
  readonly remedy: string;

  constructor({ kind, name, limits, own }: Tenant, limit: QuotaLimit) {
    const subject = name === '' ? 'anonymous clients' : `${kind} ${name}`;
    const isRate = limit.endsWith('PerSecond');
    const advice = isRate
      ? 'slow down and try again'
      : `${limit === 'connections' ? 'close' : 'delete'} some`;
    super(
      'TOO_MANY_REQUESTS',
      `quota exceeded: the limit for ${subject} is ${limits[limit]} ${UNITS[limit]}; ${advice}, or raise the limit with "raftmq quota set"`,
      { isTransient: isRate },
    );
    this.kind = kind;
    this.resource = `Quota:${kind}/${name}`;
    this.quota = own[limit] === undefined ? DEFAULT_QUOTA : name;
    this.limit = limit;
    const target = name === '' || name === OTHERS ? '--default' : shellWord(name);
    this.remedy = `raftmq quota set ${kind} ${target} --${QUOTA_FLAGS[limit]} LIMIT`;
  }
}

/** One user, namespace, topic or consumer group that a quota applies to, and what it uses at this replica. */
export class Tenant {
  readonly kind: QuotaKind;
  readonly name: string;
  /** The limits of the tenant's own quota. */
  own: QuotaLimits = {};
  /** The effective limits; Infinity = none. */
  limits = effective({}, {});
  readonly connections = new Set<ClientConnection>();
  readonly refused = new Map<QuotaLimit, number>();
  /** By the broker group that the messages are sent to. */
  readonly #sends = new Map<string, Rate>();
  #consumes: Rate | null = null;
  readonly #errors = new Map<QuotaLimit, QuotaExceeded>();

  constructor(kind: QuotaKind, name: string) {
    this.kind = kind;
    this.name = name;
  }

  /** A changed rate starts with a full bucket, and without the debt from the previous rate. */
  configure(own: QuotaLimits, defaults: QuotaLimits): void {
    const before = this.limits;
    const limits = effective(own, defaults);
    const hasChanged = (prefix: string): boolean =>
      QUOTA_LIMITS.some((limit) => limit.startsWith(prefix) && before[limit] !== limits[limit]);
    if (hasChanged('send')) this.#sends.clear();
    if (hasChanged('consume')) this.#consumes = null;
    this.own = own;
    this.limits = limits;
    this.#errors.clear();
  }

  sends(brokerGroup: string, nowMs: number): Rate {
    let rate = this.#sends.get(brokerGroup);
    if (rate === undefined) {
      rate = new Rate(this.limits.sendMessagesPerSecond, this.limits.sendBytesPerSecond, nowMs);
      this.#sends.set(brokerGroup, rate);
    }
    return rate;
  }

  consumes(nowMs: number): Rate {
    const { consumeMessagesPerSecond, consumeBytesPerSecond } = this.limits;
    return (this.#consumes ??= new Rate(consumeMessagesPerSecond, consumeBytesPerSecond, nowMs));
  }

  exceeded(limit: QuotaLimit): QuotaExceeded {
    let error = this.#errors.get(limit);
    if (error === undefined) this.#errors.set(limit, (error = new QuotaExceeded(this, limit)));
    return error;
  }

  /** Whether forgetting this tenant would change no decision. */
  isIdle(nowMs: number): boolean {
    if (this.connections.size > 0 || this.#consumes?.isFull(nowMs) === false) return false;
    for (const rate of this.#sends.values()) if (!rate.isFull(nowMs)) return false;
    return true;
  }
}

function effective(own: QuotaLimits, defaults: QuotaLimits): Readonly<Record<QuotaLimit, number>> {
  const entries = QUOTA_LIMITS.map((limit) => [limit, own[limit] ?? defaults[limit] ?? Infinity]);
  return Object.fromEntries(entries) as Record<QuotaLimit, number>;
}

/** The quotas of one kind, and the tenants that they apply to. */
class Tenants {
  /** By name, including the default. */
  readonly quotas = new Map<string, QuotaLimits>();
  readonly kind: QuotaKind;
  readonly #clock: Clock;
  readonly #tenants = new Map<string, Tenant>();
  #nextSweepMs = -Infinity;

  constructor(kind: QuotaKind, clock: Clock) {
    this.kind = kind;
    this.#clock = clock;
  }

  /** @param limits null if the quota was deleted */
  set(name: string, limits: QuotaLimits | null): void {
    const { quotas } = this;
    if (limits === null) quotas.delete(name);
    else quotas.set(name, limits);
    const defaults = quotas.get(DEFAULT_QUOTA);
    if (name !== DEFAULT_QUOTA && limits !== null && !this.#tenants.has(name)) this.#add(name);
    for (const affected of name === DEFAULT_QUOTA ? this.#tenants.keys() : [name]) {
      const own = quotas.get(affected);
      if (own === undefined && defaults === undefined) this.#tenants.delete(affected);
      else this.#tenants.get(affected)?.configure(own ?? {}, defaults ?? {});
    }
  }

  /** @returns null if no quota applies to this name */
  find(name: string): Tenant | null {
    const known = this.#tenants.get(name);
    if (known !== undefined) return known;
    if (!this.quotas.has(DEFAULT_QUOTA)) return null;
    if (this.#isFull()) this.#sweep();
    return this.#isFull() ? (this.#tenants.get(OTHERS) ?? this.#add(OTHERS)) : this.#add(name);
  }

  all(): Iterable<Tenant> {
    return this.#tenants.values();
  }

  #isFull(): boolean {
    return this.#tenants.size >= TENANTS_MAX + this.quotas.size;
  }

  #add(name: string): Tenant {
    const tenant = new Tenant(this.kind, name);
    tenant.configure(this.quotas.get(name) ?? {}, this.quotas.get(DEFAULT_QUOTA) ?? {});
    this.#tenants.set(name, tenant);
    return tenant;
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#nextSweepMs) return;
    this.#nextSweepMs = nowMs + SWEEP_INTERVAL_MS;
    for (const [name, tenant] of this.#tenants)
      if (!this.quotas.has(name) && tenant.isIdle(nowMs)) this.#tenants.delete(name);
  }
}

/** The quotas of all kinds, kept equal to the `quota/` records of the cluster's metadata. */
export class QuotaTable implements Readonly<Record<QuotaKind, Tenants>> {
  readonly user: Tenants;
  readonly namespace: Tenants;
  readonly topic: Tenants;
  readonly group: Tenants;
  /** The number of quotas. */
  size = 0;

  constructor(table: MetadataTable, clock: Clock, logger: Logger) {
    this.user = new Tenants('user', clock);
    this.namespace = new Tenants('namespace', clock);
    this.topic = new Tenants('topic', clock);
    this.group = new Tenants('group', clock);
    const take = (kindName: string, name: string): void => {
      const kind = QUOTA_KINDS.find((one) => one === kindName);
      if (kind === undefined) return;
      try {
        this[kind].set(name, table.get('quota', kind, name));
      } catch (error) {
        logger.warn({ kind, name, error: errorText(error) }, 'ignoring an unreadable quota');
      }
      this.size = QUOTA_KINDS.reduce((size, one) => size + this[one].quotas.size, 0);
    };
    table.watchKind('quota', take);
    for (const { path } of table.current('quota')) take(...path);
  }
}

import { MqError } from '@raftmq/base';
import { DEFAULT_QUOTA, type QuotaKind, type QuotaLimit } from '@raftmq/protocol';
import { type AdminCalls } from './admin-calls.js';
import { callRespondingReplicas } from './every-replica.js';
import { type MetadataChange } from './model.js';

/** The limits on a user, a namespace, a topic or a consumer group. */
export interface Quota {
  /** What the quota applies to. */
  readonly kind: QuotaKind;
  /** The name, or `*` for the default, which applies separately to each name of this kind. */
  readonly name: string;
  /** An absent limit comes from the default quota, and `unlimited` overrides the default. */
  readonly limits: Readonly<Partial<Record<QuotaLimit, number | 'unlimited'>>>;
}

/** How much one user, namespace, topic or consumer group uses of one limit. */
export interface QuotaUsage {
  /** What the limit applies to. */
  readonly kind: QuotaKind;
  /** The name of what uses it; '' for anonymous clients. */
  readonly name: string;
  /** The limit. */
  readonly limit: QuotaLimit;
  /** The value of the limit. */
  readonly max: number;
  /** At the busiest broker group or broker. Rates are averages over the last ten seconds. */
  readonly used: number;
  /** The requests that the running brokers have refused. */
  readonly refused: number;
  /** Whether the limit comes from the default quota. */
  readonly isDefault: boolean;
}

/** The result of {@link QuotasApi.list}. */
export interface QuotaList {
  /** Ordered by kind and name. */
  readonly quotas: readonly Quota[];
  /** Also has the users, namespaces and topics that have used a default quota, up to 1,000 each. */
  readonly usage: readonly QuotaUsage[];
  /** Whether a replica did not respond, so that `usage` may be too low. */
  readonly incomplete: boolean;
  /** Replicas that did not respond, and quotas that have no effect. */
  readonly warnings: readonly string[];
}

const UNLIMITED = -1;

/** Manages quotas. Available as `AdminClient.quotas`. */
export class QuotasApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists all quotas with their current use. */
  async list(): Promise<QuotaList> {
    const { responses, warnings } = await callRespondingReplicas(this.#calls, 'ListQuotas', {});
    // A follower may not have applied the latest change.
    const source = responses.find(({ status }) => status?.role === 'leader') ?? responses[0]!;
    const quotas = source.response.quotas.map(({ limits, ...quota }) => {
      const values = limits.map(({ name, max }) => [name, max === UNLIMITED ? 'unlimited' : max]);
      return { ...quota, limits: Object.fromEntries(values) as object } as Quota;
    });
    const usage = new Map<string, QuotaUsage>();
    for (const { response } of [source, ...responses.filter((one) => one !== source)])
      for (const row of response.usage as readonly QuotaUsage[]) {
        const key = `${row.kind}/${row.limit}/${row.name}`;
        const before = usage.get(key) ?? { ...row, refused: 0 };
        const used = Math.max(before.used, row.used);
        usage.set(key, { ...before, used, refused: before.refused + row.refused });
      }
    const ignoresUsers =
      quotas.some(({ kind }) => kind === 'user') &&
      responses.some(({ response }) => !response.identifiesUsers);
    const userWarning = `accessControl is off, so all clients are anonymous: quotas of named users have no effect, and all clients share the user quota ${DEFAULT_QUOTA}`;
    return {
      quotas: quotas.sort(byKindAndName),
      usage: [...usage.values()].sort(byKindAndName),
      incomplete: warnings.length > 0,
      warnings: ignoresUsers ? [...warnings, userWarning] : warnings,
    };
  }

  /**
   * Creates a quota, or changes some of its limits. What it applies to need not exist.
   * @param name `*` for the default quota of this kind
   * @param limits the limits to change; null removes a limit
   * @throws MqError `BAD_REQUEST` or `ILLEGAL_TOPIC` for an invalid name, limit or value
   */
  async set(
    kind: QuotaKind,
    name: string,
    limits: Readonly<Partial<Record<QuotaLimit, number | 'unlimited' | null | undefined>>>,
  ): Promise<MetadataChange> {
    const given = Object.entries(limits).filter(([, max]) => max !== undefined);
    return this.#calls.change('PutQuota', {
      kind,
      name,
      limits: given.flatMap(([limit, max]) =>
        max === null ? [] : { name: limit, max: wireValueOf(limit, max!) },
      ),
      remove: given.flatMap(([limit, max]) => (max === null ? limit : [])),
    });
  }

  /**
   * Deletes a quota. The default quota of its kind applies again.
   * @throws MqError `BAD_REQUEST` if there is no such quota
   */
  delete(kind: QuotaKind, name: string): Promise<MetadataChange> {
    return this.#calls.change('DeleteQuota', { kind, name }, { notFound: 'BAD_REQUEST' });
  }
}

function wireValueOf(limit: string, max: number | 'unlimited'): number {
  if (max === 'unlimited') return UNLIMITED;
  if (Number.isSafeInteger(max) && max >= 0) return max;
  throw new MqError(
    'BAD_REQUEST',
    `the limit ${limit} is ${max}; it must be a positive integer, or 'unlimited'`,
  );
}

function byKindAndName(a: Omit<Quota, 'limits'>, b: Omit<Quota, 'limits'>): number {
  return a.kind.localeCompare(b.kind) || (a.name < b.name ? -1 : Number(a.name > b.name));
}

import { MqError } from '@raftmq/base';
import {
  checkQuotaLimit,
  checkQuotaName,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  type QuotaKind,
} from '@raftmq/protocol';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { type ApiServices } from '../common/services.js';
import { encodeLimits, quotaKey, type Limits } from '../quota/quota-records.js';
import { adminContext, asResult, atLeader, here } from './admin-method.js';

/** Also bounds the label values of the metric of refusals. */
const QUOTAS_MAX = 10_000;
const UNLIMITED = -1;

/** The methods of `raftmq.admin.v1.Admin` for quotas. */
export function quotaMethods(
  services: ApiServices,
  cluster: Pick<ClusterMetadata, 'put'>,
  identifiesUsers: boolean,
): readonly RawMethod[] {
  const { table } = services.quotas;
  const context = adminContext(services);
  // Changes run sequentially, because each one reads the limits that it keeps.
  let last: Promise<unknown> = Promise.resolve();
  const update = (
    kind: QuotaKind,
    name: string,
    change: (before: Limits | undefined) => Limits,
  ): Promise<void> => {
    const done = last.then(() => {
      const limits = change(table[kind].quotas.get(name));
      const isEmpty = QUOTA_LIMITS.every((limit) => limits[limit] === undefined);
      return cluster.put(quotaKey(kind, name), isEmpty ? null : encodeLimits(limits));
    });
    last = done.catch(() => undefined);
    return done;
  };
  return [
    atLeader(context, 'PutQuota', asResult, async (request) => {
      const kind = checkQuotaName(request.kind, request.name);
      const changes = changesOf(kind, request);
      await update(kind, request.name, (before) => {
        if (before !== undefined || table.size < QUOTAS_MAX) return { ...before, ...changes };
        throw new MqError(
          'PRECONDITION_FAILED',
          `the cluster has ${table.size} quotas, which is the limit; delete some, or use a default quota`,
        );
      });
    }),
    atLeader(context, 'DeleteQuota', asResult, async ({ kind, name }) => {
      await update(checkQuotaName(kind, name), name, (before) => {
        if (before !== undefined) return {};
        throw new MqError(
          'BAD_REQUEST',
          `there is no quota for ${kind} ${name}; "raftmq quota list" shows all`,
        );
      });
    }),
    here(context, 'ListQuotas', () => ({
      quotas: QUOTA_KINDS.flatMap((kind) =>
        Array.from(table[kind].quotas, ([name, limits]) => ({
          kind,
          name,
          limits: Object.entries(limits).map(([limit, max]) => ({
            name: limit,
            max: max === Infinity ? UNLIMITED : max,
          })),
        })),
      ),
      usage: [...services.quotas.usage()],
      identifiesUsers,
    })),
  ];
}

/** @returns the new limits; undefined for those to remove */
function changesOf(kind: QuotaKind, { limits, remove }: adminProto.PutQuotaRequest): Limits {
  if (limits.length + remove.length === 0)
    throw new MqError('BAD_REQUEST', 'the request changes no limit; give at least one');
  return Object.fromEntries([
    ...remove.map((name) => [checkQuotaLimit(kind, name, Infinity), undefined]),
    ...limits.map(({ name, max: given }) => {
      const max = given === UNLIMITED ? Infinity : given;
      return [checkQuotaLimit(kind, name, max), max];
    }),
  ]) as Limits;
}

import { onCluster } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { type QuotaLimits } from '@raftmq/broker-store/schema';
import { checkQuotaLimit, checkQuotaName, QUOTA_KINDS, type QuotaKind } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { operations } from './operation.js';

/** Also bounds the label values of the metric of refusals. */
const QUOTAS_MAX = 10_000;
const UNLIMITED = -1;

export const QUOTA_OPERATIONS = operations({
  PutQuota: {
    permission: () => [onCluster('Update')],
    audit: ({ kind, name, limits, remove }) => ({
      resource: `Quota:${kind}/${name}`,
      details: {
        set: limits.map((one) => `${one.name}=${one.max < 0 ? 'unlimited' : one.max}`).join(','),
        remove: remove.join(','),
      },
    }),
    handle: async ({ quotas: { table }, quotaChanges }, request) => {
      const kind = checkQuotaName(request.kind, request.name);
      const changes = changesOf(kind, request);
      await quotaChanges.update(kind, request.name, (before) => {
        if (before !== undefined || table.size < QUOTAS_MAX) return { ...before, ...changes };
        throw new MqError(
          'PRECONDITION_FAILED',
          `the cluster has ${table.size} quotas, which is the limit; delete some, or use a default quota`,
        );
      });
    },
  },
  DeleteQuota: {
    permission: () => [onCluster('Update')],
    audit: ({ kind, name }) => ({ resource: `Quota:${kind}/${name}` }),
    handle: async ({ quotaChanges }, { kind, name }) => {
      await quotaChanges.update(checkQuotaName(kind, name), name, (before) => {
        if (before !== undefined) return {};
        throw new MqError(
          'BAD_REQUEST',
          `there is no quota for ${kind} ${name}; "raftmq quota list" shows all`,
        );
      });
    },
  },
  ListQuotas: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ quotas, settings }) => ({
      quotas: QUOTA_KINDS.flatMap((kind) =>
        Array.from(quotas.table[kind].quotas, ([name, limits]) => ({
          kind,
          name,
          limits: Object.entries(limits).map(([limit, max]) => ({
            name: limit,
            max: max === Infinity ? UNLIMITED : max,
          })),
        })),
      ),
      usage: [...quotas.usage()],
      identifiesUsers: settings.accessControl !== 'off',
    }),
  },
});

/** @returns the new limits; undefined for those to remove */
function changesOf(kind: QuotaKind, { limits, remove }: adminProto.PutQuotaRequest): QuotaLimits {
  if (limits.length + remove.length === 0)
    throw new MqError('BAD_REQUEST', 'the request changes no limit; give at least one');
  return Object.fromEntries([
    ...remove.map((name) => [checkQuotaLimit(kind, name, Infinity), undefined]),
    ...limits.map(({ name, max: given }) => {
      const max = given === UNLIMITED ? Infinity : given;
      return [checkQuotaLimit(kind, name, max), max];
    }),
  ]) as QuotaLimits;
}

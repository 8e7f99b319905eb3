/* Users, ACLs, quotas and the audit log. */
import { ADMIN } from '../../../harness/grpc-caller.js';
import { credentialsOf } from '../../../harness/index.js';
import { inParallel } from '../../../large-cluster.js';
import { grpcCall, type Row, type RowContext, type Rows } from '../row.js';
import { call, callRows, cleanUp, times } from './calls.js';

/** The most entries and source addresses of a user, with the longest names. */
const largestAcl = () =>
  times(4_000, (i) => ({
    resource: `Topic:${String(i).padStart(511, 'x')}*`,
    actions: ['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List'],
    sourceIps: times(4, (n) => (i + n === 0 ? '127.0.0.1' : `2001:db8:${i}:${n}::/64`)),
    decision: 'Allow',
    policy: 'Custom',
  }));

const userOf = (name: string) => ({
  name,
  password: credentialsOf(name).secretKey,
  acl: largestAcl(),
});
const largestUser = (context: RowContext) => call(context, 'CreateUser', userOf(context.name));
const quotaOf = (name: string) => ({ kind: 'user', name, limits: [{ name: 'topics', max: 1 }] });

/** The first call of the user with the largest ACL. */
function asLargestUser(method: string): Row {
  return {
    tables: ['wide'],
    async prepare(context) {
      const { cluster, leader, name } = context;
      await largestUser(context);
      return grpcCall(cluster.grpc(leader, credentialsOf(name)), method, {}, ADMIN);
    },
    cleanUp,
  };
}

export const USER_ROWS: Rows = {
  ...callRows(
    {},
    {
      CreateUser: (_, name) => userOf(name),
      ListUsers: () => ({}),
      GetPasswordKeys: () => ({}),
      ListAuditEvents: () => ({ countMax: 2_000 }),
      ListRefusals: () => ({}),
      DeleteQuota: async (context, name) => {
        await call(context, 'PutQuota', quotaOf(name));
        return quotaOf(name);
      },
    },
  ),
  ...callRows(
    { before: largestUser },
    {
      UpdateUser: (_, name) => ({ name, status: 'disable' }),
      ChangeAcl: (_, user) => ({ user, revoke: largestAcl(), grant: largestAcl() }),
      ListAcls: () => ({}),
      CheckAccess: (_, user) => ({
        user,
        requests: largestAcl().map(({ resource }) => ({
          resource: resource.slice(0, -1).replace(/x{400}/, ''),
          actions: ['All'],
        })),
      }),
      DeleteUser: (_, name) => ({ name }),
    },
  ),
  WhoAmI: asLargestUser('WhoAmI'),
  GetLastKnownIdentity: asLargestUser('GetLastKnownIdentity'),
  'ListTopics:largest-acl': asLargestUser('ListTopics'),
  ...callRows(
    { cleanUp: (context) => call(context, 'DeleteQuota', quotaOf(context.name)) },
    { PutQuota: (_, name) => quotaOf(name) },
  ),
  ...callRows(
    { cluster: { replicas: 1 } },
    {
      ListQuotas: async (context) => {
        await inParallel(1_000, 64, (i) => call(context, 'PutQuota', quotaOf(`user-${i}`)));
        return {};
      },
    },
  ),
};

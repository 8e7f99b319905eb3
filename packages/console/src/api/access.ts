import { type AclEntryInput, generatePassword, roleEntries, ROLES } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, oneOf, route } from '../route.js';

const text = (description: string) => Type.Optional(Type.String({ description }));
const texts = (description: string) => Type.Optional(Type.Array(Type.String(), { description }));
const flag = (description: string) => Type.Optional(Type.Boolean({ description }));

const user = Type.String({ description: 'The name of a user.' });
const userType = Type.Optional(
  oneOf(['Normal', 'Super'], { description: 'A Super user may do everything.' }),
);
const force = flag('Also applies to the last enabled Super user.');
const resource = Type.String({
  description: '`Topic:NAME`, `Group:NAME`, `Cluster:NAME` or `*`. A final `*` makes a prefix.',
});
const actions = Type.Array(
  oneOf(['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List', 'All']),
);
const selector = {
  resource,
  decision: Type.Optional(oneOf(['Allow', 'Deny'], { description: 'Default: `Allow`.' })),
  policy: Type.Optional(oneOf(['Custom', 'Default'], { description: 'Default: `Custom`.' })),
};
const entry = Type.Object({
  ...selector,
  actions,
  sourceIps: texts('IP addresses or CIDR ranges of clients. Default: all.'),
});
const role = Type.Optional(
  Type.Object(
    {
      name: oneOf(ROLES),
      topics: texts('Topic names or prefixes.'),
      groups: texts('Consumer group names or prefixes.'),
      sourceIps: texts('IP addresses or CIDR ranges of clients. Default: all.'),
    },
    { description: 'A ready-made set of entries.' },
  ),
);

function withRole<T>(
  entries: readonly T[] = [],
  given?: typeof role.static,
): (T | AclEntryInput)[] {
  return [...entries, ...(given === undefined ? [] : roleEntries(given.name, given))];
}

function nonEmpty<T>(entries: T[]): T[] {
  if (entries.length > 0) return entries;
  throw new HttpError(400, 'BAD_REQUEST', 'set "entries" or "role"');
}

export const accessRoutes = area('Users and ACLs', {
  'GET /access/users': route({
    summary: 'List the users.',
    query: { filter: text('A part of the name.') },
    cacheMs: 1_000,
    handle: async ({ admin, query }) => ({ users: await admin.access.listUsers(query) }),
  }),
  'POST /access/users': route({
    summary: 'Create a user.',
    body: {
      name: user,
      password: text('Default: a random password, which the response shows once.'),
      type: userType,
      enabled: flag('Default: true.'),
      acl: Type.Optional(Type.Array(entry, { description: 'The first entries of the ACL.' })),
      role,
    },
    example: { name: 'shop', role: { name: 'producer', topics: ['orders'] } },
    handle: async ({ admin, body: { role, ...given } }) => {
      const password = given.password ?? generatePassword();
      const acl = withRole(given.acl, role);
      const change = await admin.access.createUser({ ...given, password, acl });
      return { ...change, generatedPassword: given.password === undefined ? password : null };
    },
  }),
  'GET /access/users/:user': route({
    summary: 'Show a user and the ACL of the user.',
    params: { user },
    handle: ({ admin, params }) => admin.access.getUser(params.user),
  }),
  'PATCH /access/users/:user': route({
    summary: 'Change the password, the type or the state of a user.',
    description: "A new password or disabling ends the user's sessions, also your own.",
    params: { user },
    body: {
      password: text('The new password.'),
      type: userType,
      enabled: flag('A disabled user is refused, and keeps the ACL.'),
      force,
    },
    example: { enabled: false },
    preview: ({ admin, params }) => admin.access.getUser(params.user),
    handle: ({ admin, params, body }) => admin.access.updateUser(params.user, body),
  }),
  'DELETE /access/users/:user': route({
    summary: 'Delete a user and the ACL of the user.',
    params: { user },
    query: { force },
    preview: ({ admin, params }) => admin.access.getUser(params.user),
    handle: ({ admin, params, query }) => admin.access.deleteUser(params.user, query),
  }),
  'GET /access/acls': route({
    summary: 'List ACL entries.',
    query: { user: Type.Optional(user), resourceFilter: text('A part of the resource.') },
    cacheMs: 1_000,
    handle: async ({ admin, query }) => ({ entries: await admin.access.listAcls(query) }),
  }),
  'POST /access/users/:user/grant': route({
    summary: "Add entries to a user's ACL.",
    params: { user },
    body: {
      entries: Type.Optional(Type.Array(entry)),
      role,
      replace: flag('Replaces an entry that has another decision or other addresses.'),
    },
    example: { entries: [{ resource: 'Topic:orders', actions: ['Pub'] }] },
    handle: ({ admin, params, body: { entries, role, ...options } }) =>
      admin.access.grant(params.user, nonEmpty(withRole(entries, role)), options),
  }),
  'POST /access/users/:user/revoke': route({
    summary: "Remove actions or entries from a user's ACL.",
    description: 'Without `actions`, the whole entry is removed.',
    params: { user },
    body: {
      entries: Type.Optional(
        Type.Array(Type.Object({ ...selector, actions: Type.Optional(actions) })),
      ),
      role,
    },
    example: { entries: [{ resource: 'Topic:orders' }] },
    preview: async ({ admin, params, body }) => {
      const named = nonEmpty(withRole(body.entries, body.role));
      const { acl } = await admin.access.getUser(params.user);
      return { affected: acl.filter((one) => named.some((n) => n.resource === one.resource)) };
    },
    handle: ({ admin, params, body }) =>
      admin.access.revoke(params.user, nonEmpty(withRole(body.entries, body.role))),
  }),
  'POST /access/check': route({
    summary: 'Explain whether a user is allowed to do something.',
    body: {
      user,
      entries: Type.Optional(Type.Array(Type.Object({ resource, actions }))),
      role,
      sourceIp: text("The client's IP address."),
    },
    example: { user: 'shop', entries: [{ resource: 'Topic:orders', actions: ['Pub'] }] },
    readOnly: true,
    handle: ({ admin, body: { user, entries, role, ...options } }) =>
      admin.access.check(user, nonEmpty(withRole(entries, role)), options),
  }),
});

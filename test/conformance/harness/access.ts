/*
 * The users with which official clients are tested, and what each of them must experience. The
 * programs read dummy credentials from ACCESS_KEY and SECRET_KEY, or from their arguments.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type AclEntryInput, AdminClient, Producer, roleEntries } from '@raftmq/client';
import { type Cluster } from '../../harness/index.js';

const PASSWORD = 'dummy-client-secret';

/** One way to connect. */
export interface AccessCase {
  readonly name: string;
  readonly title: string;
  readonly user: string;
  readonly password: string;
  readonly acl?: readonly AclEntryInput[];
  /** Route queries are allowed, so the first refusal is that of the client's Settings. */
  readonly hasRoute?: true;
  /** The reason that the client is given; null if the operation is allowed. */
  readonly send: string | null;
  readonly receive: string | null;
}

/** An application that may only produce and consume. All scenarios run as this user. */
export const APPLICATION: AccessCase = {
  name: 'right',
  title: 'right credentials',
  user: 'application',
  password: PASSWORD,
  acl: [
    { resource: 'Topic:*', actions: ['Pub', 'Sub'] },
    { resource: 'Group:*', actions: ['Sub'] },
  ],
  send: null,
  receive: null,
};

const refused = (reason: string) => ({ send: reason, receive: reason });

/** The application comes last, so that a refused consumer has had time to receive. */
export const ACCESS_CASES: readonly AccessCase[] = [
  {
    name: 'missing',
    title: 'no credentials',
    user: '',
    password: '',
    ...refused('username cannot be null'),
  },
  {
    name: 'wrong',
    title: 'a wrong password',
    user: 'mistyped',
    password: 'not-the-secret',
    acl: APPLICATION.acl!,
    ...refused('check signature failed'),
  },
  {
    name: 'none',
    title: 'no permissions',
    user: 'newcomer',
    password: PASSWORD,
    ...refused('User:newcomer has no permission'),
  },
  {
    name: 'viewer',
    title: 'only read-only permissions',
    user: 'viewer',
    password: PASSWORD,
    acl: roleEntries('read-only'),
    hasRoute: true,
    ...refused('User:viewer has no permission'),
  },
  APPLICATION,
];

/** Creates the users of all cases. */
export async function createUsers(admin: AdminClient): Promise<void> {
  for (const { user, acl = [] } of ACCESS_CASES)
    if (user !== '') await admin.access.createUser({ name: user, password: PASSWORD, acl });
}

/** Creates a topic with one message, and a consumer group `TOPIC-NAME` for each case. */
export async function prepareAccess(cluster: Cluster, topic: string): Promise<void> {
  const options = { endpoints: cluster.endpoints, credentials: cluster.credentials };
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, requestTimeoutMs: 30_000 });
  try {
    await admin.topics.createOrUpdate({ name: topic, type: 'MIXED', queues: 1, permission: 6 });
    for (const { name } of ACCESS_CASES)
      await admin.consumerGroups.createOrUpdate({
        name: `${topic}-${name}`,
        fifo: false,
        maxAttempts: 17,
        consumeFrom: { kind: 'first' },
      });
    await producer.start();
    await producer.send({ topic, body: 'stored' });
  } finally {
    admin.close();
    await producer.close();
  }
}

/** Waits until a broker has logged the reason of a case's refusal, with its user. */
export async function refusalIsLogged(cluster: Cluster, one: AccessCase): Promise<void> {
  const logs = join(cluster.directory, 'data', 'logs');
  const reason = LOGGED[one.name] ?? 'permission';
  const lines = (): string[] =>
    readdirSync(logs).flatMap((file) => readFileSync(join(logs, file), 'utf8').split('\n'));
  await waitFor(
    () => lines().some((line) => line.includes(one.user) && line.includes(reason)),
    `a broker logs the refusal of ${one.title}`,
    30_000,
  );
}

const LOGGED: Readonly<Record<string, string>> = { missing: 'credentials', wrong: 'signature' };

/* The commands that operate a consumer group. `test/jobs/group-operations.test.ts` has them with Java clients and failovers. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';
import { subscribeOnce } from '../../harness/past-member.js';
import { heartbeatOf, pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ secure: true, groups: 2 });
});

function apply(yaml: string, flags = '', to = cluster): Promise<string> {
  const path = join(to.directory, 'input.yaml');
  writeFileSync(path, yaml);
  return to.transcript(`apply -f ${path} ${flags}`.trim());
}

/** The details of the audit records of an action on a consumer group. */
async function audited(action: string, group: string): Promise<unknown[]> {
  const { events } = await cluster.admin.audit.list({ action });
  return events
    .filter(({ resource, user }) => resource === `Group:${group}` && user === 'admin')
    .map(({ details }) => details);
}

test('consumer skip shows the message, needs a confirmation, and skips it once', async () => {
  await cluster.createTopic('steps', 'FIFO');
  await cluster.run('group', 'create', 'tracking', '--fifo');
  const producer = await cluster.producer();
  const send = (body: string) => producer.send({ topic: 'steps', body, messageGroup: 'm' });
  const { messageId } = await send('first step');
  const second = await send('second step');
  const consumer = await cluster.simpleConsumer({
    group: 'tracking',
    subscriptions: { steps: '*' },
    awaitMs: 0,
  });
  const next = () => waitFor(async () => (await consumer.receive(1, 600_000))[0]);
  await next();

  const skip = `consumer skip tracking ${messageId}`;
  expect(await cluster.transcript(`consumer skip tracking ${second.messageId} --yes`)).toMatch(
    /^1 .*nothing was skipped/,
  );
  expect(await cluster.transcript(skip)).toMatch(
    /^2 [^]*first step[^]*restart it after the skip[^]*--yes/,
  );
  expect(await cluster.transcript(`${skip} --yes`)).toMatch(/^0 .* is now a dead letter/);
  expect(await cluster.transcript(`${skip} --yes`)).toMatch(/^1 .*nothing was skipped/);
  expect((await next()).messageId).toBe(second.messageId);
  expect(await cluster.run('dlq', 'list', 'tracking')).toContain(messageId);
  expect(await audited('SkipMessage', 'tracking')).toMatchObject([{ topic: 'steps', messageId }]);
});

test('consumer retry delivers a waiting retry with the number of its last attempt', async () => {
  await cluster.createTopic('mails');
  await cluster.run('group', 'create', 'mailer', '--retry-waits', '2h');
  await cluster.run('message', 'send', '--topic', 'mails', '--body', 'mail');
  const attempts: number[] = [];
  await cluster.pushConsumer({
    group: 'mailer',
    subscriptions: { mails: '*' },
    listener: ({ deliveryAttempt }) => {
      if (attempts.push(deliveryAttempt) === 1) throw new Error('no mail server');
    },
  });
  await waitFor(
    async () => (await cluster.admin.consumerGroups.inspect('mailer')).summary.retrying > 0,
  );
  expect(await cluster.transcript('consumer retry mailer')).toBe(
    '0 mailer: 1 waiting retry is due now\n',
  );
  await waitFor(() => attempts.length === 2);
  expect(attempts).toEqual([1, 1]);
  expect(await audited('RetryNow', 'mailer')).toContainEqual({ count: '1' });
});

test('a close that waits says why, and can be interrupted and repeated', async () => {
  await cluster.createTopic('bills');
  await cluster.run('group', 'create', 'payer');
  await cluster.run(
    'consumer',
    'reset',
    '--group',
    'payer',
    '--topic',
    'bills',
    '--to',
    'beginning',
    '--yes',
  );
  await subscribeOnce(cluster, 'payer', 'bills');
  const open = 'lane open payer-canary --of payer --percent 100';
  expect(await cluster.transcript(open)).toMatch(/^1 [^]*whether payer consumes in order/);
  expect(await cluster.transcript(`${open} --unordered`)).toMatch(/^0 /);
  await cluster.run('message', 'send', '--topic', 'bills', '--body', 'bill');
  await waitFor(async () => (await cluster.admin.lanes.compare('payer-canary')).canary.lag === 1);
  expect(await cluster.run('lane', 'describe', 'payer-canary')).toMatch(
    /^payer +no-members +0 +0 [^]*^payer-canary +lane-without-members +0 +1 /m,
  );

  // The last member read another topic, so the brokers do not know which messages the group wants.
  await cluster.createTopic('refunds');
  await subscribeOnce(cluster, 'payer', 'refunds');
  const interrupt = new AbortController();
  const close = ['lane', 'close', 'payer-canary'];
  const closing = raftmqInProcess(close, cluster.variables(), interrupt.signal);
  await waitFor(async () => (await cluster.admin.lanes.list()).lanes[0]!.problem !== null);
  interrupt.abort();
  expect(await closing).toMatchObject({ code: 1, stderr: expect.stringContaining('interrupted') });
  expect(await cluster.transcript('lane list')).toMatch(
    /closing[^]*start a member that subscribes/,
  );
  expect(await cluster.transcript('export')).toMatch(
    /^1 .*payer-canary, because it is still closing/,
  );

  const bodies: string[] = [];
  await cluster.pushConsumer({
    group: 'payer',
    subscriptions: { bills: '*' },
    listener: ({ body }) => void bodies.push(body.toString()),
  });
  expect(await cluster.run(...close)).toContain('lane payer-canary is closed');
  await waitFor(() => bodies.length > 0);
  expect(bodies).toEqual(['bill']);
  await cluster.run('group', 'delete', 'payer-canary', '--yes');
  expect(await cluster.run('lane', 'list')).not.toContain('payer');
  expect(await audited('PutLane', 'payer')).toContainEqual({
    lane: 'payer-canary',
    percent: '100',
  });
  expect(await audited('CloseLane', 'payer-canary')).not.toEqual([]);
});

test('apply opens, changes and closes lanes, and an export recreates them with the group quotas', async () => {
  const declared = (rule: string): string => `
consumerGroups: [{ name: billing }, { name: shipping }]
lanes:
  - { name: billing-canary, of: billing, unordered: true, ${rule} }
  - { name: shipping-canary, of: shipping, percent: 5, unordered: true }
quotas:
  - { kind: group, name: billing, limits: { consumeMessagesPerSecond: 50 } }
`;
  const lanes = async (): Promise<string[]> =>
    (await cluster.run('lane', 'list')).replace(/ +/g, ' ').trim().split('\n').slice(1);
  expect(await apply(declared('percent: 10'), '--dry-run')).toMatch(/^0 [^]*5 to create/);
  expect(await apply(declared('percent: 10'))).toMatch(/^0 [^]*5 created/);
  expect(await apply(declared(`where: "env = 'canary'"`))).toMatch(/^0 [^]*1 updated/);
  expect(await apply(declared('percent: 1, where: a = 1'))).toMatch(
    /^2 [^]*either where or percent/,
  );
  expect(await apply(declared('where: a ='), '--dry-run')).toMatch(
    /^2 [^]*lanes\[0\]: the SQL filter/,
  );
  expect(await lanes()).toEqual([
    "billing-canary billing open env = 'canary'",
    'shipping-canary shipping open 5%',
  ]);
  expect(await audited('PutLane', 'billing')).toContainEqual({
    lane: 'billing-canary',
    where: "env = 'canary'",
  });

  const yaml = await cluster.run('export');
  expect(yaml).toMatch(/^lanes:\n {2}- name: billing-canary\n {4}of: billing\n {4}where: /m);
  expect(yaml).toMatch(/kind: group\n {4}name: billing\n/);
  expect(await apply(yaml, '--prune')).toMatch(/^0 0 created, 0 updated, 0 deleted/);
  const other = await startCluster({ secure: true });
  expect(await apply(yaml, '', other)).toMatch(/^0 /);
  expect(await other.run('export')).toBe(yaml);

  const rest = 'lanes: [{ name: shipping-canary, of: shipping, percent: 5 }]';
  expect(await apply(rest, '--prune --yes')).toMatch(/^0 [^]*1 deleted/);
  expect(await lanes()).toEqual([
    "billing-canary billing closed env = 'canary'",
    'shipping-canary shipping open 5%',
  ]);
  expect(await cluster.run('export')).not.toContain('billing-canary');
  expect(await apply(declared('percent: 10'))).toMatch(/^0 [^]*1 created/);
});

test.each(['PULL_MESSAGE', 'POP_MESSAGE'] as const)(
  'a remoting member is unordered only after a %s without a lock',
  async (request) => {
    const name = request.toLowerCase();
    await cluster.createTopic(name);
    await cluster.run('group', 'create', name);
    const open = () =>
      cluster.admin.lanes.open({ name: 'next', group: name, percent: 5, dryRun: true });
    const client = cluster.remoting();
    await client.ok('HEART_BEAT', {}, heartbeatOf(name, name));
    await client.ok('UPDATE_CONSUMER_OFFSET', pullFields(name));
    await client.ok('QUERY_CONSUMER_OFFSET', pullFields(name));
    await expect(open()).rejects.toThrow('no running member shows');
    await client.call(request, {
      ...pullFields(name),
      sysFlag: 0,
      invisibleTime: 60_000,
      pollTime: 0,
      bornTime: Date.now(),
    });
    await open();
  },
);

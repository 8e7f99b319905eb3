/* The rule for commands that destroy data: `packages/cli/src/confirm.ts`. Every command is in one of two lists. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { COMMANDS } from '../../../packages/cli/src/commands/catalog.js';
import { main } from '../../../packages/cli/src/main.js';
import { startCluster, temporaryDirectory, type Cluster } from '../../harness/index.js';

const UNCONSUMED = '3 that consumer group billing has not consumed';

/** The arguments that make each command destructive, and what it must show. */
const DESTRUCTIVE: Readonly<Record<string, readonly [args: string, shown: string]>> = {
  'topic delete': ['orders', `its 3 messages\n  - ${UNCONSUMED}`],
  'topic purge': ['orders', `3 messages\n  - ${UNCONSUMED}`],
  'topic retention': ['orders --age 1s', `up to ${UNCONSUMED}`],
  'group delete': ['billing', 'unconsumed messages: 3'],
  'consumer reset': ['--group billing --topic orders --to end', '3 unconsumed messages'],
  'consumer delete-offsets': ['--group billing --topic orders', '3 unconsumed messages'],
  'consumer skip': ['billing $FIRST', 'with 2 messages behind it'],
  'delayed recall': ['$DELAYED', 'a message of topic later'],
  'transaction rollback': ['$OPEN', 'its message of topic payments'],
  'dlq discard': ['mailer --all', '1 dead letter of group mailer'],
  apply: ['-f $FILE --prune --allow-message-loss', 'topic later: 1 delayed message'],
  'config set': ['retentionMs 1m', `up to ${UNCONSUMED}`],
  'config unset': ['retentionMs', `up to ${UNCONSUMED}`],
  'user delete': ['alice', 'its password and its ACL'],
  'cluster drain': ['broker-a', 'sends fail until you resume'],
  'cluster forget': ['broker-b', 'all messages that it stores'],
  'cluster decommission': [
    'broker-a --abandon backlog',
    '3 messages of orders that consumer group billing has not consumed',
  ],
  'raft remove': ['broker-a 1 --allow-message-loss', 'no other replica has a copy'],
  'raft replace': ['broker-a 1@a:1@a:2 --allow-message-loss', 'no other replica has a copy'],
};
// prettier-ignore
const TESTED_SEPARATELY = [
  // These need a damaged cluster: see below, and the tests of disk faults.
  'raft promote', 'raft recover', 'raft accept-loss',
  // It needs a stopped broker: see `test/integration/replication/copies.slow.test.ts`.
  'detach',
  // It needs a wrong clock: see `test/integration/messaging/clock-correction.test.ts`.
  'cluster correct-clock',
  // These change an Apache RocketMQ cluster: see `test/conformance/live-migration/shortcuts.ts`.
  'migrate join', 'migrate switch', 'migrate rollback', 'migrate restore', 'migrate finish',
];

/** Before you add a command here, make sure that it destroys nothing that a user has stored. */
// prettier-ignore
const HARMLESS = [
  // They only read.
  'completion', 'context list', 'topic list', 'topic describe', 'topic lite', 'message get', 'message search', 'message query',
  'message list', 'message tail', 'message trace', 'delayed list', 'transaction get', 'transaction list', 'group list',
  'group describe', 'consumer progress', 'consumer in-flight', 'consumer stack', 'lane list', 'lane describe', 'client list', 'dlq counts', 'dlq list', 'doctor',
  'debug bundle', 'cluster list', 'cluster nodes', 'raft status', 'raft elections', 'raft may-stop', 'config list', 'config convert',
  'user list', 'user describe', 'user whoami', 'acl list', 'acl check', 'audit', 'audit refusals', 'quota list', 'export',
  'backup list', 'backup verify', 'mirror verify', 'migrate plan', 'migrate status',
  // They add something, or change a setting.
  'context set', 'context use', 'context delete', 'init', 'init add', 'init replace', 'init renew', 'init secure', 'init witness', 'topic create', 'message send', 'message verify',
  'transaction resume', 'transaction commit', 'group create', 'group update', 'dlq resend', 'cluster upgrade', 'cluster join',
  'cluster resume', 'consumer retry', 'lane open', 'lane close',
  'config keepalived', 'raft transfer', 'raft scrub', 'raft add', 'user create', 'user password', 'user update',
  'user enable', 'user disable', 'user keys', 'acl grant', 'acl deny', 'acl revoke', 'acl import', 'quota set', 'quota delete',
  // Servers, clients and jobs, which run unattended. The values of the Helm chart confirm its steps.
  'dev', 'broker', 'namesrv', 'witness', 'console', 'demo', 'quickstart', 'quickstart producer', 'quickstart consumer', 'backup', 'restore',
  'restore topic', 'mirror', 'migrate copy', 'kubernetes prepare', 'kubernetes reconcile', 'bench produce', 'bench consume', 'bench pull',
  'bench pipe', 'bench backlog',
];

let cluster: Cluster;
const values: Record<string, string> = {};

/** @param reply what the user types; undefined = there is no terminal */
async function run(line: string, reply?: string, at = cluster): Promise<string> {
  const lines: string[] = [];
  const print = (text: string): void => void lines.push(text);
  const ask =
    reply === undefined
      ? undefined
      : (question: string) => (print(question), Promise.resolve(reply));
  const code = await main(line.replace(/\$(\w+)/g, (_, name: string) => values[name]!).split(' '), {
    variables: at.variables(),
    output: { data: print, note: print, ask },
    signal: new AbortController().signal,
  });
  return `${code} ${lines.join('\n')}`;
}

const state = async (): Promise<string> =>
  (await cluster.admin.cluster.raftStatus())[0]!.replicas[0]!.digest;

beforeAll(async () => {
  // A transaction check would change the state by itself.
  cluster = await startCluster({ settings: { transactionCheckFirstMs: '1h' } });
  const send = async (flags: string): Promise<string> =>
    (
      JSON.parse(await cluster.run(...`message send --body x --json ${flags}`.split(' '))) as {
        messageId: string;
      }
    ).messageId;
  for (const flags of ['orders', 'mails', 'later --type DELAY', 'payments --type TRANSACTION'])
    await cluster.run(...`topic create ${flags} --queues 1`.split(' '));
  await cluster.run('config', 'set', 'retentionMs', '30d');
  await cluster.run('group', 'create', 'billing');
  await cluster.run('group', 'create', 'mailer', '--max-attempts', '1');
  await cluster.run(
    ...'consumer reset --group billing --topic orders --to beginning --yes'.split(' '),
  );
  values['FIRST'] = await send('--topic orders');
  for (const topic of ['orders', 'orders', 'mails']) await send(`--topic ${topic}`);
  values['DELAYED'] = await send('--topic later --delay 1h');
  values['OPEN'] = await send('--topic payments --transaction open');
  values['FILE'] = join(temporaryDirectory(), 'resources.yaml');
  writeFileSync(values['FILE'], 'topics:\n  - name: orders\n    queues: 1\n');
  const mailer = await cluster.pushConsumer({
    group: 'mailer',
    subscriptions: { mails: '*' },
    listener: () => Promise.reject(new Error('no mail server')),
  });
  await cluster.eventually(
    'there is a dead letter',
    async () => (await cluster.admin.consumerGroups.inspect('mailer')).summary.deadLetters === 1,
  );
  // The leader records the consumer's departure seconds later, and that changes the state too.
  const withMailer = await state();
  await mailer.close();
  await cluster.eventually('it is recorded', async () => (await state()) !== withMailer);
});

test('every command is classified, and exactly the destructive ones have --yes', async () => {
  const destructive = [...Object.keys(DESTRUCTIVE), ...TESTED_SEPARATELY].sort();
  expect([...destructive, ...HARMLESS].sort()).toEqual(COMMANDS.map(({ name }) => name).sort());
  const withYes = [];
  for (const { name, load } of COMMANDS)
    if ('yes' in ((await load?.())?.options ?? {})) withYes.push(name);
  expect(withYes.sort()).toEqual(destructive);
});

test.each(Object.entries(DESTRUCTIVE))(
  '%s shows the loss, and changes nothing without a yes',
  async (name, [args, shown]) => {
    const before = await state();
    for (const reply of [undefined, 'y']) {
      const printed = await run(`${name} ${args}`, reply);
      expect(printed).toContain(shown);
      expect(printed).toMatch(/^2 .*nothing was changed: confirm with --yes/s);
      expect(printed.includes('Type yes to')).toBe(reply !== undefined);
    }
    expect(await state()).toBe(before);
  },
);

test('the other ways to lose messages ask too, and count them', async () => {
  expect(await run('topic delete payments')).toMatch(/^2 .*- 1 open transaction\n/s);
  expect(await run('config set retentionBytes 1GiB')).toMatch(/^2 /);
  expect(await run('config set diskRetention all')).toMatch(/^2 /);
  expect(await run('config set retentionBytes 0')).toMatch(/^0 /);
  values['LOWER'] = join(temporaryDirectory(), 'resources.yaml');
  writeFileSync(values['LOWER'], 'topics: [{ name: orders, retention: 1m }]');
  const printed = await run('apply -f $LOWER --allow-message-loss');
  expect(printed).toMatch(/^2 /);
  expect(printed).toContain(`topic orders: up to ${UNCONSUMED}`);
});

test('raft promote asks too', async () => {
  const pair = await startCluster({ pair: 'ASYNC_MASTER' });
  await pair.node(0).stop();
  await pair.eventually(
    'it can be promoted',
    async () => (await run('raft promote broker-a --dry-run', undefined, pair))[0] === '0',
  );
  expect(await run('raft promote broker-a', undefined, pair)).toMatch(/^2 .*is lost.*--yes/s);
  expect(await run('raft promote broker-a', 'yes', pair)).toMatch(/^0 .*is now the master/s);
});

test('a longer retention needs no confirmation, and "yes" or --yes confirms a loss', async () => {
  expect(await run('topic retention orders --age unlimited')).toMatch(/^0 /);
  expect(await run('topic retention orders --age none')).toMatch(/^2 /);
  expect(await run('topic purge orders', 'yes')).toMatch(
    /^0 .*3 messages of topic orders are dropped$/s,
  );
  expect(await run('topic delete orders --yes')).toBe('0 topic orders is deleted');
});

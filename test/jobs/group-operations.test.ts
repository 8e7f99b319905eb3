/*
 * `consumer skip`, `consumer retry`, group quotas and lanes, with the Java clients of both protocols at
 * their default settings. There are two broker groups, and each test kills a leader halfway.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type ConsumerGroupSummary, type Producer } from '@raftmq/client';
import {
  JAVA_CLIENTS,
  Members,
  type JavaClient,
  type Member,
} from '../conformance/harness/members.js';
import { launch, remotingJava, sdkJava, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { onCleanup, RAFTMQ, raftmq, startCluster, type Cluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

const QUEUES = 2;
/** A summary costs the brokers more than the other conditions that tests wait for. */
const POLL_MS = 250;

let cluster: Cluster;
let producer: Producer;

/** Runs the command as a process. @returns its exit code, a space, and all output */
async function cli(command: string, ...more: string[]): Promise<string> {
  const args = [...command.split(' '), ...more];
  const { code, stdout, stderr } = await raftmq(args, cluster.variables());
  return `${code} ${stdout}${stderr}`;
}

/** Like {@link cli}, for a command that must succeed. */
async function run(command: string, ...more: string[]): Promise<string> {
  const output = await cli(command, ...more);
  expect(output).toMatch(/^0 /);
  return output.slice(2);
}

const named = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, n) => `${prefix}-${n}`);
const sorted = (bodies: readonly string[]): string[] => [...bodies].sort();
const killLeader = async (brokerGroup: string): Promise<void> =>
  (await cluster.leader(brokerGroup)).stop('SIGKILL');
const summaryOf = async (group: string): Promise<ConsumerGroupSummary> =>
  (await cluster.admin.consumerGroups.inspect(group, { limit: 0 })).summary;

/** Waits until the summary of a group has these fields. */
const reaches = (group: string, fields: Record<string, unknown>): Promise<true> =>
  cluster.eventually(`${group} has ${JSON.stringify(fields)}`, async () => {
    await sleep(POLL_MS);
    expect(await summaryOf(group)).toMatchObject(fields);
    return true as const;
  });

/** Each body is its own key, from the first hyphen on. */
async function send(topic: string, bodies: readonly string[], fields = {}): Promise<void> {
  for (const body of bodies) {
    const message = { topic, body, keys: [body.slice(body.indexOf('-'))], ...fields };
    await cluster.eventually(`${body} is sent`, () => producer.send(message));
  }
}

/** An application of one client, and its main consumer group. */
interface Side {
  readonly client: JavaClient;
  readonly group: string;
  readonly application: Members;
}

/** Starts both clients, each with the group `TOPIC-CLIENT`, which has these options. */
async function startSides(
  topic: string,
  optionsOf: (client: JavaClient) => string,
  membersOf: (member: Member, client: JavaClient) => Member[] = (member) => [member],
): Promise<Side[]> {
  const sides: Side[] = [];
  for (const client of JAVA_CLIENTS) {
    const group = `${topic}-${client}`;
    await run(`group create ${group} ${optionsOf(client)}`.trim());
    const application = await Members.start(cluster, client, membersOf({ group, topic }, client));
    sides.push({ client, group, application });
  }
  return sides;
}

const each = <T>(sides: readonly T[], work: (side: T) => Promise<unknown>): Promise<unknown> =>
  Promise.all(sides.map(work));

async function consumes(
  application: Members,
  group: string,
  bodies: readonly string[],
): Promise<void> {
  const missing = (): string[] => {
    const consumed = new Set(application.consumed(group));
    return bodies.filter((body) => !consumed.has(body));
  };
  await waitFor(() => Promise.resolve(missing().length === 0)).catch(() => undefined);
  expect({ group, missing: missing() }).toEqual({ group, missing: [] });
}

describeWith('jdk', 'maven')('the Java clients with default settings', () => {
  beforeAll(async () => {
    remotingJava('5.5.0');
    sdkJava();
    // A response that is lost with the leader delays its messages by renewUnseenMs.
    const settings = { renewUnseenMs: '60s' };
    cluster = await startCluster({ groups: 2, replicas: 3, processes: true, settings });
    producer = await cluster.producer();
  }, SUITE_TIMEOUT_MS);
  afterEach(() => cluster.start().then(() => undefined));

  test('consumer skip passes the named message of an ordered queue, and no other', async () => {
    await cluster.createTopic('steps', 'FIFO');
    const sides = await startSides(
      'steps',
      (client) => (client === 'v5' ? '--fifo' : ''),
      (member) => [{ ...member, tag: 'wanted', mode: 'orderly' }],
    );
    for (const body of ['ok-1', 'other-1', 'bad-1', 'other-2', 'bad-2', 'ok-2', 'other-3', 'ok-3'])
      await send('steps', [body], {
        messageGroup: 'm',
        tag: body.startsWith('other') ? 'other' : 'wanted',
      });
    /** Waits until a message keeps failing and is listed. @returns its ID and broker group */
    const blocker = async ({ group, application }: Side, body: string): Promise<string[]> => {
      const failures = (): number =>
        application.deliveries(group).filter((one) => one.body === body).length;
      await waitFor(() => failures() >= 2, `${body} fails again in ${group}`);
      await cluster.eventually(`${body} has blocked ${group} for 10 seconds`, async () => {
        await sleep(POLL_MS);
        const { heads } = await cluster.admin.consumerGroups.queueHeads(group);
        return heads.some(({ waitingMs }) => waitingMs >= 10_000);
      });
      return /^(\w+) +(broker-\w) +steps /m.exec(await run(`consumer skip ${group}`))!.slice(1);
    };
    const skip = async ({ client, group }: Side, id: string, body: string): Promise<void> => {
      const output = await run(`consumer skip ${group} ${id} --yes`);
      expect(output).toContain(`message ${id} is now a dead letter of ${group}`);
      expect(output).toContain(body);
      expect(output.includes('restart it after the skip')).toBe(client === 'v5');
    };

    let firstId = '';
    let brokerGroup = '';
    await each(sides, async (side) => {
      [firstId = '', brokerGroup = ''] = await blocker(side, 'bad-1');
      expect(await run(`group describe ${side.group} --stalled-after 5s`)).toMatch(
        new RegExp(`with 5 more behind it[^]*"raftmq consumer skip ${side.group} ${firstId}"`),
      );
      expect(await cli(`lane open canary --of ${side.group} --percent 5`)).toMatch(
        /^1 .* consumes in order/,
      );
    });
    const list = await run('group list');
    expect(list).toMatch(/^steps-remoting +in order +client /m);
    expect(list).toMatch(/^steps-v5 +in order +17 /m);
    await each(sides, (side) => skip(side, firstId, 'bad-1'));

    await killLeader(brokerGroup);
    await each(sides, async (side) => {
      const { group, application } = side;
      const [secondId] = await blocker(side, 'bad-2');
      expect(await cli(`consumer skip ${group} ${firstId} --yes`)).toMatch(
        /^1 .*nothing was skipped/,
      );
      expect(application.consumed(group)).toEqual(['ok-1']);
      await skip(side, secondId!, 'bad-2');
      await consumes(application, group, ['ok-3']);
      await reaches(group, { lag: 0, deadLetters: 2 });
      expect(application.consumed(group)).toEqual(['ok-1', 'ok-2', 'ok-3']);
      expect(await run(`message list --topic %DLQ%${group}`)).toMatch(/bad-1[^]*bad-2/);
    });
  });

  test('consumer retry ends long waits, and uses up no attempt', async () => {
    await cluster.createTopic('mails', 'NORMAL', QUEUES);
    const sides = await startSides('mails', () => '--retry-waits 2h');
    const bodies = named('bad', 40);
    await send('mails', bodies);
    await each(sides, async ({ group, application }) => {
      await reaches(group, { retrying: bodies.length });
      expect(await run(`consumer retry ${group}`)).toContain('40 waiting retries are due now');
      await waitFor(() => application.deliveries(group).length >= 2 * bodies.length);
      await reaches(group, { retrying: bodies.length });
      expect(
        sorted(application.deliveries(group).map((one) => `${one.body} ${one.attempt}`)),
      ).toEqual(sorted([...bodies, ...bodies].map((body) => `${body} 1`)));
      await application.fix();
    });

    const commands = sides.map(({ group }) => cli(`consumer retry ${group} --rate 4`));
    await waitFor(() => sides.every(({ group, application }) => application.consumed(group)[3]));
    await killLeader('broker-a');
    for (const { group, application } of sides)
      expect(application.consumed(group).length).toBeLessThan(bodies.length);
    for (const output of await Promise.all(commands))
      expect(output).toMatch(/^0 .* retries are due now\n\d+ of about 40 retries are due\n/);
    await each(sides, async ({ group, application }) => {
      await consumes(application, group, bodies);
      await reaches(group, { lag: 0, retrying: 0, deadLetters: 0 });
    });
  });

  test('a group quota holds the rate, and the group is not reported as stuck', async () => {
    const perSecond = 3;
    await cluster.createTopic('rows', 'NORMAL', QUEUES);
    const sides = await startSides(
      'rows',
      () => '',
      (member) => [member, { ...member, group: `${member.group}-free` }],
    );
    for (const { group } of sides)
      await run(`quota set group ${group} --consume-messages ${perSecond}`);
    const startMs = performance.now();
    const bodies = named('row', 1_200);
    await send('rows', bodies);
    await each(sides, ({ group, application }) => consumes(application, `${group}-free`, bodies));

    await killLeader('broker-b');
    await each(sides, async ({ group, application }) => {
      const codes = new Set<string>();
      await cluster.eventually(`${group} is behind because of its quota`, async () => {
        await sleep(POLL_MS);
        return codes.add((await summaryOf(group)).diagnosis.code).has('rate-limited');
      });
      expect(['healthy', 'reconnecting', 'unknown', 'rate-limited']).toEqual(
        expect.arrayContaining([...codes]),
      );
      expect(await run(`group describe ${group}`)).toContain('A quota limits the consumers');
      expect(await cli('doctor')).not.toMatch(new RegExp(`${group}(?!-free)`));
      // At each of the three leaders, every queue's poll can take the burst of one second.
      const count = application.consumed(group).length;
      const seconds = (performance.now() - startMs) / 1_000;
      expect(count).toBeLessThanOrEqual(perSecond * (2 * seconds + 3 * (QUEUES + 1)));
    });
    await each(sides, async ({ group, application }) => {
      await run(`quota delete group ${group}`);
      await consumes(application, group, bodies);
    });
  });

  test('a lane and its group each get their own messages, and a closed lane gets none', async () => {
    await cluster.createTopic('orders', 'NORMAL', QUEUES);
    const stable = await startSides(
      'orders',
      () => '',
      (member, client) => [
        member,
        { ...member, group: `${member.group}-other` },
        ...(client === 'remoting'
          ? [{ ...member, group: 'caches', mode: 'broadcasting' as const }]
          : []),
      ],
    );
    expect(await cli('lane open canary --of caches --percent 5')).toMatch(/^1 .*caches broadcasts/);
    const sides: (Side & { lane: string; canary: Members })[] = [];
    for (const side of stable) {
      const lane = `${side.group}-canary`;
      await run(`lane open ${lane} --of ${side.group} --where`, "env = 'canary'");
      const canary = await Members.start(cluster, side.client, [{ group: lane, topic: 'orders' }]);
      sides.push({ ...side, lane, canary });
    }
    const setPercent = (percent: number): Promise<unknown> =>
      each(sides, ({ lane, group }) => run(`lane open ${lane} --of ${group} --percent ${percent}`));
    const marked = named('marked', 20);
    const plain = named('plain', 20);
    const low = named('low', 100);
    const high = named('high', 100);
    const late = named('late', 40);
    await send('orders', marked, { properties: { env: 'canary' } });
    await send('orders', plain);
    await setPercent(20);
    await send('orders', low.slice(0, 50));
    await killLeader('broker-a');
    await send('orders', low.slice(50));
    await setPercent(60);
    await send('orders', high);

    const all = [...marked, ...plain, ...low, ...high];
    await each(sides, async ({ group, lane, application, canary }) => {
      await consumes(application, `${group}-other`, all);
      for (const name of [group, lane]) await reaches(name, { lag: 0, inFlight: 0 });
      const ofLane = canary.consumed(lane);
      expect(sorted([...application.consumed(group), ...ofLane])).toEqual(sorted(all));
      const keysOf = (prefix: string): string[] =>
        ofLane.filter((body) => body.startsWith(prefix)).map((body) => body.slice(prefix.length));
      expect([keysOf('marked').length, keysOf('plain').length]).toEqual([20, 0]);
      expect(Math.abs(keysOf('low').length - 20)).toBeLessThan(12);
      expect(Math.abs(keysOf('high').length - 60)).toBeLessThan(12);
      expect(keysOf('high')).toEqual(expect.arrayContaining(keysOf('low')));
      expect(JSON.parse(await run(`lane describe ${lane} --json`))).toMatchObject({
        lane: { state: 'open', percent: 60 },
        group: { name: group, members: 1, lag: 0 },
        canary: { name: lane, members: 1, lag: 0 },
      });
      expect(await run(`lane close ${lane}`)).toMatch(/is closed[^]*the canary still runs/);
    });

    const before = sides.map(({ lane, canary }) => canary.consumed(lane));
    await send('orders', late);
    await each(sides, async ({ group, lane, application, canary }) => {
      await consumes(application, group, late);
      await reaches(group, { lag: 0 });
      expect(sorted([...application.consumed(group), ...canary.consumed(lane)])).toEqual(
        sorted([...all, ...late]),
      );
      expect(await cli('doctor')).toMatch(new RegExp(`${lane} .*closed, so its member gets no`));
    });
    expect(sides.map(({ lane, canary }) => canary.consumed(lane))).toEqual(before);
  });

  test('an interrupted close returns the backlog, retries and dead letters of a crashed canary', async () => {
    await cluster.createTopic('bills', 'NORMAL', QUEUES);
    const wanted = { topic: 'bills', tag: 'wanted' };
    const stable = await startSides(
      'bills',
      () => '',
      (member) => [{ ...member, ...wanted }],
    );
    const sides: (Side & { lane: string; canary: Members })[] = [];
    for (const side of stable) {
      const lane = `${side.group}-canary`;
      await side.application.fix();
      await run(`lane open ${lane} --of ${side.group} --percent 100`);
      await run(`group update ${lane} --max-attempts 1 --retry-waits 1s`);
      const canary = await Members.start(cluster, side.client, [{ group: lane, ...wanted }]);
      sides.push({ ...side, lane, canary });
    }
    const dead = named('dead', 8);
    const bad = named('bad', 8);
    const done = named('done', 8);
    const backlog = named('backlog', 600);
    await send('bills', [...dead, ...done], wanted);
    await each(sides, async ({ lane, canary }) => {
      await reaches(lane, { deadLetters: dead.length, lag: 0 });
      await canary.crash();
      await run(`group update ${lane} --max-attempts 17 --retry-waits 2h`);
    });
    await send('bills', bad, wanted);
    for (const { client, lane } of sides) {
      const canary = await Members.start(cluster, client, [{ group: lane, ...wanted }]);
      await reaches(lane, { retrying: bad.length });
      await canary.crash();
    }
    await send('bills', backlog, wanted);
    await send('bills', named('other', 8), { tag: 'other' });
    await each(sides, ({ lane }) => reaches(lane, { diagnosis: { code: 'lane-without-members' } }));
    expect(await cli('doctor')).toContain('No consumer is connected to this lane');

    // Without a majority, broker-b cannot finish its part of the close.
    const follower = await cluster.follower('broker-b');
    await Promise.all([killLeader('broker-b'), follower.stop('SIGKILL')]);
    await each(sides, async ({ group, lane, application }) => {
      const args = [RAFTMQ, 'lane', 'close', lane, '--endpoints', cluster.endpoints];
      const command = launch(process.execPath, args);
      onCleanup(() => command.kill());
      await waitFor(() => application.consumed(group).length > 0, `broker-a returns to ${group}`);
      command.kill();
      expect(await command.ended).not.toBe(0);
    });
    await follower.start();
    await cluster.leader('broker-b');

    await each(sides, async ({ group, lane, application }) => {
      expect(await run(`lane close ${lane}`)).toContain(`lane ${lane} is closed`);
      await consumes(application, group, [...bad, ...backlog]);
      await reaches(group, { lag: 0, retrying: 0, deadLetters: dead.length });
      await reaches(lane, { lag: 0, retrying: 0, deadLetters: 0 });
      expect(sorted(application.consumed(group))).toEqual(sorted([...bad, ...backlog]));
      await run(`dlq resend ${group} --all`);
      await consumes(application, group, dead);
      await run(`group delete ${lane} --yes`);
      expect(await run('lane list')).not.toContain(lane);
    });
  });
});

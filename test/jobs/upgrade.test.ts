/*
 * Rolling upgrades from each baseline (`test/baseline.ts`), and the ways back to it. The new build is
 * this one, in most tests with a next format version.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, type MessageView, type SimpleConsumer } from '@raftmq/client';
import { messagesIn } from '@raftmq/protocol';
import {
  EMPTY_ENVELOPE,
  encodeEnvelope,
} from '../../packages/broker/src/cluster/forwarding/envelope.js';
import { BASELINES, buildCommit, launcherOf, launcherWithFormat } from '../baseline.js';
import { CHECKOUT } from '../checkout.js';
import { archiveLog } from '../harness/archive-log.js';
import { ADMIN } from '../harness/grpc-caller.js';
import {
  autoClose,
  createCluster,
  filesOf,
  RAFTMQ,
  runNode,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../harness/index.js';
import { pullFields } from '../harness/remoting-client.js';
import { relocate, statusAt } from '../integration/replication/moves.js';
import { moveToCopy } from '../integration/replication/recovery.js';
import { inSync, sendThrough } from '../integration/replication/witness.js';
import { say } from '../say.js';
import { TEST_SEED } from '../seed.js';
import { runTool } from '../tools.js';

const TOPICS = { plain: 'NORMAL', later: 'DELAY', open: 'TRANSACTION', held: 'NORMAL' } as const;
const DELAY_MS = 10_000;
const HOUR_MS = 3_600_000;
const PAUSE_MS = 40;
const NEXT = FORMAT_VERSION_MAX + 1;

/** The `raftmq` command of each baseline, by its commit. */
const launchers = new Map<string, string>();
let next: string;
let cluster: Cluster;
let isLoaded = true;
let isConsuming = true;

beforeAll(() => {
  for (const { commit } of BASELINES) launchers.set(commit, launcherOf(buildCommit(commit)));
  next = launcherWithFormat(NEXT);
});
beforeEach(async () => {
  isLoaded = isConsuming = true;
  cluster = await createCluster({
    groups: 0,
    processes: true,
    settings: {
      transactionCheckFirstMs: '2s',
      transactionCheckIntervalMs: '2s',
      transactionCheckMax: 1000,
      diskRefusePercent: 99,
      segmentSizeBytes: '1MiB',
    },
  });
});
afterEach(() => {
  isLoaded = isConsuming = false;
});

const fromEach = test.each([...BASELINES]);

const createGroup = (name: string, replicas: number): Promise<ClusterNode[]> =>
  cluster.createGroup(name, { replicas });

async function restart(node: ClusterNode, launcher: string): Promise<void> {
  await node.stop();
  node.launcher = launcher;
  await node.start();
}

async function restartAll(replicas: readonly ClusterNode[], launcher: string): Promise<void> {
  await Promise.all(replicas.map((node) => restart(node, launcher)));
  await Promise.all(replicas.map((node) => node.ready()));
}

/** Reads a topic with a new consumer group until it has all these bodies, without their padding. */
async function expectStored(
  topic: string,
  bodies: readonly string[],
  group: string,
): Promise<void> {
  const consumer = await cluster.simpleConsumer({
    group,
    subscriptions: { [topic]: '*' },
    awaitMs: 0,
  });
  const missing = new Set(bodies);
  await waitFor(async () => {
    const messages = await consumer.receive(32, 60_000);
    for (const { body } of messages) missing.delete(body.toString().trimEnd());
    await consumer.ackAll(messages);
    return missing.size === 0;
  }, `${group} has read all messages of ${topic}`);
}

/** Runs a command of the new build. @returns its exit code, followed by its output */
async function raftmq(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runNode([next, ...words]);
  return `${code}: ${stdout}${stderr}`;
}

fromEach(
  '$name: upgrade, go back, upgrade again and finalize: everything pending is delivered',
  async ({ commit, formatVersion }) => {
    const old = launchers.get(commit)!;
    const group = await createGroup('broker-a', 3);
    await restartAll(group, old);

    const { admin } = cluster;
    for (const [name, type] of Object.entries(TOPICS))
      await waitFor(
        () =>
          admin.topics.createOrUpdate({ name, type, queues: 2, permission: 6 }).then(
            () => true,
            () => false,
          ),
        `topic ${name} exists`,
      );
    await admin.consumerGroups.createOrUpdate({
      name: 'g',
      fifo: false,
      maxAttempts: 100,
      consumeFrom: { kind: 'first' },
    });
    const producer = await cluster.producer({
      topics: ['open'],
      checker: { check: () => (isLoaded ? 'unknown' : 'commit') },
    });
    const consumers = await Promise.all(
      Object.keys(TOPICS).map((topic) =>
        cluster.simpleConsumer({ group: 'g', subscriptions: { [topic]: '*' }, awaitMs: 1_000 }),
      ),
    );

    // The old build grants these leases, and the finalized cluster gets their acknowledgments.
    const holder = consumers.pop()!;
    const held: MessageView[] = [];
    for (let n = 0; n < 20; n++) await producer.send({ topic: 'held', body: `${n}` });
    while (held.length < 20) held.push(...(await holder.receive(20, 3_600_000)));

    const sent = new Set<string>();
    const received = new Set<string>();
    const senders = ['plain', 'later', 'open'].map(async (topic) => {
      for (let n = 0; isLoaded; n++) {
        const message = {
          topic,
          body: `${topic} ${n}`,
          ...(topic === 'later' && { delayMs: DELAY_MS }),
        };
        const transaction = topic === 'open' ? producer.beginTransaction() : undefined;
        await producer.send(message, transaction).then(
          () => sent.add(message.body),
          () => undefined,
        );
        await setTimeout(PAUSE_MS);
      }
    });
    const receivers = consumers.map(async (consumer) => {
      while (isConsuming) {
        const messages = await consumer.receive(32, 10_000).catch(() => setTimeout(PAUSE_MS, []));
        for (const message of messages) {
          // Every tenth message stays leased until its first delivery expires.
          if (message.deliveryAttempt === 1 && message.body.toString().endsWith('0')) continue;
          received.add(message.body.toString());
          await consumer.ack(message).catch(() => undefined);
        }
      }
    });
    const sendsGoOn = (): Promise<unknown> => {
      const goal = sent.size + 60;
      return waitFor(() => sent.size >= goal, 'more sends are acknowledged');
    };
    const roll = async (launcher: string, replicas = group): Promise<void> => {
      for (const node of replicas) {
        await sendsGoOn();
        await restart(node, launcher);
        await node.ready();
      }
    };

    await roll(next, group.slice(0, 2));
    await expect(admin.cluster.finalizeUpgrade()).rejects.toThrow('replica 2 of broker-a reads');
    await roll(next, group.slice(2));
    await cluster.converged(group);
    // Each build then reads archive files that the other has written.
    await admin.settings.set('archiveAfterMs', '1s');
    await roll(old);
    await roll(next);
    expect(await admin.cluster.upgradeStatus()).toMatchObject({
      state: 'pending',
      formatVersion,
    });
    expect(await admin.cluster.finalizeUpgrade()).toEqual({ from: formatVersion, to: NEXT });
    await archiveLog(cluster, group);

    for (const node of group) {
      await node.stop(node.id === 1 ? 'SIGKILL' : 'SIGTERM');
      const before = filesOf(node.dataDir);
      await restart(node, old);
      expect(await node.exited()).toBe(1);
      expect(node.output).toMatch(
        new RegExp(`^raftmq broker: .* version ${NEXT}, .*newer version$`, 'm'),
      );
      expect(filesOf(node.dataDir)).toEqual(before);
      await restart(node, next);
      await node.ready();
    }

    await sendsGoOn();
    isLoaded = false;
    await Promise.all(senders);
    await waitFor(() => [...sent].every((body) => received.has(body)), 'everything is delivered');
    isConsuming = false;
    await Promise.all(receivers);
    for (const message of held) await holder.ack(message);
    for (const topic of ['plain', 'later', 'open'])
      await expectStored(
        topic,
        [...sent].filter((body) => body.startsWith(topic)),
        `new-${topic}`,
      );
    await cluster.converged(group);
    const counts = ['plain', 'later', 'open'].map(
      (topic) => `${[...sent].filter((body) => body.startsWith(topic)).length} ${topic}`,
    );
    say(`delivered: ${counts.join(', ')}; ${held.length} leases of the old build acknowledged`);
  },
);

fromEach(
  '$name: several broker groups are finalized together, also after an interruption',
  async ({ commit, formatVersion }) => {
    const old = launchers.get(commit)!;
    const namesrv = (await (await cluster.createNameserver({}, { launcher: old })).start()).grpc;
    const admin = autoClose(new AdminClient({ namesrv }));
    const upgrade = (action: string): Promise<string> =>
      raftmq('cluster', 'upgrade', action, '--namesrv', namesrv);
    const expectVersions = (finalized: number, pending: number): Promise<unknown> =>
      waitFor(async () => {
        const { replicas } = await admin.cluster.upgradeStatus().catch(() => ({ replicas: [] }));
        const versions = replicas.map((one) => one.formatVersion ?? '-').join('');
        return versions === `${NEXT}`.repeat(finalized) + `${formatVersion}`.repeat(pending);
      }, `${finalized} replicas have the next format version, and ${pending} the old one`);
    const a = await createGroup('broker-a', 3);
    const b = await createGroup('broker-b', 1);
    await restartAll([...a, ...b], old);

    await restartAll(a, next);
    await expectVersions(0, 4);
    await restartAll([cluster.nameserver], next);
    await cluster.ready();
    await expectVersions(0, 4);
    expect(await upgrade('finalize')).toMatch(
      new RegExp(`^1: .*replica 0 of broker-b reads .* up to ${formatVersion}`),
    );
    await admin.topics.create({ name: 'mixed', type: 'NORMAL', queues: 1, permission: 6 });
    expect(await admin.topics.describe('mixed')).toHaveLength(2);
    await b[0]!.stop('SIGTERM');
    expect(await upgrade('finalize')).toMatch(/^1: .*replica 0 of broker-b does not respond/);
    await restartAll(b, next);
    await restartAll(await createGroup('broker-c', 1), next);
    await expectVersions(0, 5);

    // This is the state after a command that was interrupted after the first broker group.
    const leader = await waitFor(async () => {
      const [status] = await admin.cluster.raftStatus();
      return a.find(({ id }) => id === status!.leader);
    }, 'broker-a has a leader');
    const caller = cluster.grpc(leader);
    await caller.outcome('FinalizeUpgrade', { formatVersion: NEXT }, ADMIN);
    await expectVersions(3, 2);
    const follower = a.find((node) => node !== leader)!;
    await follower.stop('SIGKILL');
    const status = await upgrade('status');
    expect(await upgrade('finalize')).toMatch(/^0: the upgrade is finalized/);
    expect(status).toContain('broker-a cannot go back');
    expect(await upgrade('finalize')).toMatch(/^0: nothing to finalize/);

    await restartAll([follower, ...(await createGroup('broker-d', 1))], next);
    await expectVersions(6, 0);
    await restart(b[0]!, old);
    expect(await b[0]!.exited()).toBe(1);
  },
);

fromEach(
  '$name: a broker group is finalized only after its witness is upgraded',
  async ({ commit, formatVersion }) => {
    const group = await cluster.createGroup('broker-a', { witness: true });
    const witness = cluster.witness();
    await restartAll([witness, ...group], launchers.get(commit)!);
    await cluster.createTopic('plain');
    const producer = await cluster.producer();
    await producer.send({ topic: 'plain', body: 'old' });

    await restartAll(group, next);
    const finalize = (): Promise<string> =>
      raftmq('cluster', 'upgrade', 'finalize', '--endpoints', cluster.endpoints);
    const refusal = `witness 2 of broker-a reads format versions up to ${formatVersion}: upgrade it`;
    await waitFor(async () => (await finalize()).includes(refusal), 'the witness is named');
    await restartAll([witness], next);
    await waitFor(async () => (await finalize()).startsWith('0: '), 'the upgrade is finalized');
    await restartAll([witness], next);
    await expectStored('plain', ['old'], 'g');
  },
);

fromEach('$name: each build lists the audit events of the other', async ({ commit }) => {
  const group = await cluster.createGroup('broker-a', { replicas: 1 });
  const old = launchers.get(commit)!;
  const topics: string[] = [];
  for (const launcher of [old, next, old]) {
    await restartAll(group, launcher);
    const listed = await raftmq('audit', '--endpoints', cluster.endpoints);
    for (const topic of topics) expect(listed).toContain(topic);
    topics.push(`audited-${topics.length}`);
    await cluster.createTopic(topics.at(-1)!);
  }
});

fromEach('$name: the stop check counts the members of the old build', async ({ commit }) => {
  const group = await cluster.createGroup('broker-a', { replicas: 3 });
  await restartAll(group, launchers.get(commit)!);
  const [upgraded, old] = group as [ClusterNode, ClusterNode];
  await restartAll([upgraded], next);
  const mayStop = async (): Promise<boolean> => (await upgraded.get('/stopz')).status === 200;
  await waitFor(mayStop, 'the upgraded replica may stop');
  await old.kill();
  await waitFor(async () => !(await mayStop()), 'the upgraded replica is needed');
});

fromEach(
  '$name: a witness allows no stop beside replicas of the old build, and its advice works',
  async ({ commit }) => {
    const group = await cluster.createGroup('broker-a', { witness: true });
    const witness = cluster.witness();
    await restartAll(group, launchers.get(commit)!);
    await restartAll([witness], next);
    await cluster.createTopic('plain');
    const refuses = async (): Promise<boolean> =>
      (await witness.get('/stopz')).body.includes('runs an older version');
    await waitFor(refuses, 'the witness names an old replica');

    const doctor = (): Promise<string> => raftmq('doctor', '--endpoints', cluster.endpoints);
    await waitFor(async () => (await doctor()).startsWith('0: '), 'doctor finds no problem');
    await witness.stop();
    await (await cluster.producer()).send({ topic: 'plain', body: 'without the witness' });

    await (await witness.start()).ready();
    await restartAll(group, next);
    await waitFor(async () => (await witness.get('/stopz')).status === 200, 'the witness may stop');
    await expectStored('plain', ['without the witness'], 'g');
  },
);

fromEach(
  '$name: a witness votes with the cluster secret in a rolling upgrade, and then with its key',
  async ({ commit }) => {
    const launcher = launchers.get(commit)!;
    cluster = await createCluster({
      witness: true,
      clusterSecret: true,
      processes: true,
      launcher,
    });
    const witness = cluster.witness();
    const withKey = witness.settings;
    const withSecret = {
      ...withKey,
      witnessKeyFile: undefined,
      clusterSecretFile: cluster.secretFile,
    };
    witness.settings = withSecret;
    await cluster.start();
    await cluster.createTopic('orders');
    const sent: string[] = [];
    /** While a replica is down, the other one needs the witness. */
    const replace = async (id: number, command: string): Promise<void> => {
      await inSync(cluster);
      await cluster.node(id).stop();
      sent.push(`message ${sent.length}`);
      await sendThrough(cluster, cluster.node(1 - id), sent.slice(-1));
      await restart(cluster.node(id), command);
      await inSync(cluster);
    };
    await replace(0, RAFTMQ);
    await replace(1, launcher);
    expect(cluster.node(0).output).toContain('witness has the cluster secret');
    await restart(witness, RAFTMQ);
    await replace(0, RAFTMQ);
    expect(witness.output).toContain('witness has the cluster secret');

    witness.settings = withKey;
    await restart(witness, RAFTMQ);
    await waitFor(() => witness.output.includes('upgrade the replica'), 'the key came too early');
    await restart(cluster.node(1), RAFTMQ);
    await replace(0, RAFTMQ);
    await replace(1, RAFTMQ);
    await expectStored('orders', sent, 'g');
  },
);

fromEach(
  '$name: replicas and broker groups of the old build accept the records of a join',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    await (await cluster.createNameserver()).start();
    await restartAll(await createGroup('broker-a', 1), old);
    await cluster.ready();
    await cluster.createTopic('ordered', 'FIFO');
    const group = await createGroup('broker-b', 3);
    await restartAll(group, old);
    for (const node of group.slice(0, 2)) await restartAll([node], next);
    await cluster.converged(group);
    await cluster.admin.brokerGroups.transferLeadership('broker-b', { to: 0 });

    await waitFor(() => cluster.admin.brokerGroups.join('broker-b').catch(() => false), 'a step');
    await cluster.converged(group);
    await cluster.run('cluster', 'join', 'broker-b');
    await cluster.converged(group);
  },
);

fromEach(
  '$name: the old build starts from a backup that this build took before finalizing',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    const backup = temporaryDirectory();
    const [original] = await createGroup('broker-a', 1);
    const run = async (line: string, { grpc }: ClusterNode): Promise<string> => {
      const output = await raftmq(...line.split(' '), '--endpoints', grpc);
      expect(output).toMatch(/^0: /);
      return output;
    };
    await restartAll([original!], old);
    await run('topic create orders --queues 1', original!);
    await run('message send --topic orders --body before-upgrade', original!);
    await restartAll([original!], next);
    await run('message send --topic orders --body after-upgrade', original!);
    await run(`backup --to ${backup}`, original!);
    const [generation] = /\d{8}T[\d.]+Z/.exec(await raftmq('backup', 'list', '--from', backup))!;
    await run('cluster upgrade finalize', original!);
    await run(`backup --to ${backup}`, original!);
    await original!.stop('SIGTERM');

    const restore = async (replicas: readonly ClusterNode[], ...flags: string[]): Promise<void> => {
      const words = ['restore', '--from', backup, '--broker-group', 'broker-a', ...flags];
      for (const { dataDir } of replicas)
        expect(await raftmq(...words, '--data-dir', dataDir)).toMatch(/^0: /);
    };
    const group = await createGroup('broker-a', 3);
    await restore(group, '--generation', generation);
    await restartAll(group, old);
    const listed = await run('message list --topic orders', group[0]!);
    expect(listed).toMatch(/before-upgrade[^]*after-upgrade/);

    // The old build must not serve a backup from after the finalization, nor make it unusable.
    const [tooNew] = await createGroup('broker-a', 1);
    await restore([tooNew!]);
    await restart(tooNew!, old);
    expect(await tooNew!.exited()).toBe(1);
    expect(tooNew!.output).toContain(`has format version ${NEXT}`);
    await restartAll([tooNew!], next);
  },
);

fromEach(
  '$name: a recovery waits until the replicas that run are upgraded, and the old build continues it',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    const group = await createGroup('broker-a', 3);
    const [first, second, lost] = group as [ClusterNode, ClusterNode, ClusterNode];
    await restartAll(group, old);
    await cluster.createTopic('orders');
    await (await cluster.producer()).send({ topic: 'orders', body: 'before' });
    await cluster.converged(group);
    await Promise.all(group.map((node) => node.stop()));
    [first, second].forEach(moveToCopy);
    await restart(first, next);
    await restart(second, old);
    const recover = (): Promise<string> =>
      raftmq('raft', 'recover', 'broker-a', '--yes', '--endpoints', `${first.grpc};${second.grpc}`);
    await waitFor(() => first.output.includes('run the same version'), 'the advice to upgrade');
    expect(await recover()).toMatch(/^1: .*run the same version/s);
    expect(second.output).not.toContain('invalid frame');

    await restart(second, next);
    await waitFor(() => second.output.includes('raft recover'), 'the advice to recover');
    expect(await recover()).toMatch(/^0: .*is recovered/s);
    await lost.start();
    // The old build knows no exclusion, and stops as a removed replica does.
    expect(await lost.exited()).toBe(0);
    expect(lost.output).toMatch(/was (removed|replaced)/);
    await restartAll([first, second], old);
    await expectStored('orders', ['before'], 'readers');
  },
);

fromEach(
  '$name: recall handles and POP receipts work after an upgrade, and after going back',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    const [node] = await createGroup('broker-a', 1);
    await restartAll([node!], old);
    await cluster.createTopic('later', 'DELAY');
    await cluster.createTopic('popped');
    const queue = { ...pullFields('popped'), invisibleTime: HOUR_MS, pollTime: 20_000 };
    /** @returns presents the new handles to the running build */
    const issue = async (): Promise<() => Promise<void>> => {
      const client = cluster.remoting();
      const producer = await cluster.producer();
      const ofGrpc = await producer.send({ topic: 'later', body: 'x', delayMs: HOUR_MS });
      await producer.close();
      const { fields } = await client.send('later', 'x', { TIMER_DELAY_MS: HOUR_MS });
      await client.send('popped', 'x');
      const [popped] = messagesIn(await client.ok('POP_MESSAGE', queue));
      return async () => {
        const client = cluster.remoting();
        await (await cluster.producer()).recall('later', ofGrpc.recallHandle);
        await client.ok('RECALL_MESSAGE', {
          topic: 'later',
          recallHandle: fields['recallHandle']!,
        });
        const receipt = { ...queue, extraInfo: popped!.properties.get('POP_CK')! };
        await client.ok('CHANGE_MESSAGE_INVISIBLETIME', receipt);
        await client.ok('ACK_MESSAGE', receipt);
      };
    };
    const beforeFinalizing = await issue();
    const afterFinalizing = await issue();
    await restartAll([node!], next);
    await beforeFinalizing();
    const afterGoingBack = await issue();
    await restartAll([node!], old);
    await afterGoingBack();
    await restartAll([node!], next);
    await cluster.admin.cluster.finalizeUpgrade();
    await afterFinalizing();
    expect(await node!.metric('raftmq_timers_pending')).toBe(0);
    const { fields } = await cluster.remoting().ok('QUERY_CONSUMER_OFFSET', queue);
    expect(fields['offset']).toBe('3');
  },
);

fromEach(
  '$name: a queue lock holds while the builds take turns as the leader, and after finalizing',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    const group = await createGroup('broker-a', 3);
    await restartAll(group, old);
    await cluster.createTopic('steps');
    await restartAll([group[0]!], RAFTMQ);
    const mqSet = [{ topic: 'steps', brokerName: 'broker-a', queueId: 0 }];
    const lock = (clientId: string): Promise<unknown> =>
      cluster.remoting().json('LOCK_BATCH_MQ', {}, { consumerGroup: 'g', clientId, mqSet });
    const renew = async (): Promise<void> =>
      expect(await lock('owner')).toEqual({ lockOKMQSet: mqSet });
    const lead = async (node: ClusterNode): Promise<void> => {
      if ((await cluster.converged()) !== node)
        await cluster.run('raft', 'transfer', 'broker-a', '--to', String(node.id));
    };

    await lead(group[1]!);
    for (const node of [group[0]!, group[2]!]) {
      await renew();
      await lead(node);
      expect(await lock('other')).toEqual({ lockOKMQSet: [] });
    }
    for (const node of group.slice(1)) await restartAll([node], RAFTMQ);
    await cluster.converged();
    await cluster.admin.cluster.finalizeUpgrade();
    await renew();
    await restartAll(group, RAFTMQ);
    expect(await lock('other')).toEqual({ lockOKMQSet: [] });
  },
);

fromEach(
  '$name: a leader of the old build refuses the report of a failed receive, and keeps its leases',
  async ({ commit }) => {
    const [node] = await createGroup('broker-a', 1);
    await restartAll([node!], launchers.get(commit)!);
    await cluster.createTopic('held');
    await (await cluster.producer()).send({ topic: 'held', body: 'x' });
    const holder = await memberOf(cluster, 'held');
    expect(await holder.receive(1, HOUR_MS)).toHaveLength(1);
    const report = (): Promise<string> => {
      const follower = cluster.grpc(node);
      const failedReceive = { attemptId: 'attempt', pollingMs: 30_000 };
      follower.headers['x-raftmq-forwarded'] = '1';
      follower.headers['x-raftmq-envelope'] = encodeEnvelope({ ...EMPTY_ENVELOPE, failedReceive });
      const names = { group: { name: 'held' }, topic: { name: 'held' } };
      return follower.outcome('ChangeInvisibleDuration', { ...names, suspend: true });
    };

    expect(await report()).toMatch(/^400/);
    expect(await holder.receive(1, HOUR_MS)).toEqual([]);
    await restartAll([node!], RAFTMQ);
    expect(await report()).toMatch(/^20000/);
  },
);

/** Leaves the group `NAME-steps` with a blocked queue, and `NAME-mails` with a retry in two hours. */
async function leaveFailures(target: Cluster, name: string): Promise<void> {
  const steps = `${name}-steps`;
  const mails = `${name}-mails`;
  await target.createTopic(steps, 'FIFO');
  await target.createTopic(mails);
  await target.run('group', 'create', steps, '--fifo');
  await target.run('group', 'create', mails, '--retry-waits', '2h');
  const producer = await target.producer();
  for (const body of ['blocking', 'next'])
    await producer.send({ topic: steps, body, messageGroup: 'm' });
  await producer.send({ topic: mails, body: 'mail' });
  const holder = await memberOf(target, steps);
  expect(await holder.receive(1, 3_600_000)).toHaveLength(1);
  const failing = await target.pushConsumer({
    group: mails,
    subscriptions: { [mails]: '*' },
    listener: () => Promise.reject(new Error('no mail server')),
  });
  await waitFor(
    async () => (await target.admin.consumerGroups.inspect(mails)).summary.retrying === 1,
    'the mail waits for its retry',
  );
  for (const client of [producer, holder, failing]) await client.close();
}

const memberOf = (target: Cluster, group: string, topic = group): Promise<SimpleConsumer> =>
  target.simpleConsumer({ group, subscriptions: { [topic]: '*' }, awaitMs: 0 });

/** Acknowledges the next messages. @returns each as its body and its attempt */
async function take(consumer: SimpleConsumer, count: number): Promise<string[]> {
  const taken: MessageView[] = [];
  await waitFor(async () => {
    const messages = await consumer.receive(32, 60_000);
    await consumer.ackAll(messages);
    return taken.push(...messages) >= count;
  }, `${count} messages arrive`);
  return taken.map(({ body, deliveryAttempt }) => `${body.toString()} ${deliveryAttempt}`);
}

/** Resolves what {@link leaveFailures} has left. */
async function skipAndRetry(target: Cluster, name: string): Promise<void> {
  const steps = `${name}-steps`;
  const mails = `${name}-mails`;
  const [head] = (await target.admin.consumerGroups.queueHeads(steps)).heads;
  await target.run('consumer', 'skip', steps, head!.messageId, '--yes');
  expect(await take(await memberOf(target, steps), 1)).toEqual(['next 1']);
  expect(await target.run('message', 'list', '--topic', `%DLQ%${steps}`)).toContain('blocking');
  await target.run('consumer', 'retry', mails);
  expect(await take(await memberOf(target, mails), 1)).toEqual(['mail 1']);
}

/** Finalizes the upgrade, and then gives the group `billing` a lane and a quota. */
async function finalizeAndOperate(target: Cluster, from: number): Promise<void> {
  expect(await target.admin.cluster.finalizeUpgrade()).toEqual({ from, to: NEXT });
  await skipAndRetry(target, 'late');

  const producer = await target.producer();
  const billing = await memberOf(target, 'billing');
  expect(await take(billing, 1)).toEqual(['old 1']);
  await target.run(...'lane open billing-canary --of billing --percent 100 --unordered'.split(' '));
  await producer.send({ topic: 'billing', body: 'first' });
  expect(await billing.receive(32, 60_000)).toEqual([]);
  expect(await take(await memberOf(target, 'billing-canary', 'billing'), 1)).toEqual(['first 1']);
  await producer.send({ topic: 'billing', body: 'second' });
  await target.run('lane', 'close', 'billing-canary');
  expect(await take(billing, 1)).toEqual(['second 1']);

  await target.run('quota', 'set', 'group', 'billing', '--consume-messages', '2');
  await producer.sendBatch(Array.from({ length: 10 }, () => ({ topic: 'billing', body: 'x' })));
  expect(await billing.receive(32, 60_000)).toHaveLength(2);
}

fromEach(
  '$name: an upgraded cluster and an old backup can skip, retry, limit a group and open a lane',
  async ({ commit, formatVersion }) => {
    const old = launchers.get(commit)!;
    const backup = temporaryDirectory();
    const group = await createGroup('broker-a', 3);
    await restartAll(group, old);
    await cluster.leader();
    for (const name of ['early', 'late']) await leaveFailures(cluster, name);
    for (const topic of ['billing', 'traffic']) await cluster.createTopic(topic);
    await cluster.run('group', 'create', 'billing');
    const producer = await cluster.producer();
    await producer.send({ topic: 'billing', body: 'old' });

    const sent = [] as string[];
    const received = new Set<string>();
    await cluster.pushConsumer({
      group: 'traffic',
      subscriptions: { traffic: '*' },
      listener: ({ body }) => void received.add(body.toString()),
    });
    const sender = (async () => {
      for (let n = 0; isLoaded; n++, await setTimeout(PAUSE_MS))
        await producer.send({ topic: 'traffic', body: `${n}` }).then(
          () => sent.push(`${n}`),
          () => undefined,
        );
    })();
    const roll = async (node: ClusterNode, launcher: string): Promise<void> => {
      const goal = sent.length + 20;
      await waitFor(() => sent.length >= goal, 'more sends are acknowledged');
      await restartAll([node], launcher);
    };
    await roll(group[0]!, old);
    const backUp = [old, 'backup', '--to', backup, '--endpoints', cluster.endpoints];
    const backedUp = [...sent];
    expect(await runNode(backUp)).toMatchObject({ code: 0 });

    // Neither command needs the new format, so a replica of the old build must apply their entries.
    for (const node of group.slice(0, 2)) await roll(node, next);
    await roll(group[2]!, old);
    await skipAndRetry(cluster, 'early');
    await roll(group[2]!, next);
    await finalizeAndOperate(cluster, formatVersion);
    isLoaded = false;
    await sender;
    await waitFor(() => sent.every((body) => received.has(body)), 'everything is delivered');
    await cluster.converged(group);
    await cluster.stop();

    cluster = await createCluster({ processes: true, settings: { diskRefusePercent: 99 } });
    const restore = [next, 'restore', '--from', backup, '--data-dir', cluster.node().dataDir];
    expect(await runNode(restore)).toMatchObject({ code: 0 });
    cluster.node().launcher = next;
    await finalizeAndOperate(await cluster.start(), formatVersion);
    await expectStored('traffic', backedUp, 'restored');
  },
);

fromEach(
  '$name: logged addresses survive an upgrade, and the old build follows a replica that moves',
  async ({ commit }) => {
    const old = launchers.get(commit)!;
    const group = await createGroup('broker-a', 3);
    await restartAll(group, old);
    const added = await cluster.createBroker(3);
    added.settings = { ...added.settings, join: true };
    await restart(added, old);
    // The settings of this replica name another host.
    const named = added.peer.replaceAll(added.host, 'localhost');
    await cluster.run('raft', 'add', 'broker-a', named);
    for (const node of [added, group[0]!, group[1]!]) await restartAll([node], RAFTMQ);
    const leader = await cluster.converged();
    if (leader !== group[0]) await cluster.run('raft', 'transfer', 'broker-a', '--to', '0');

    const [moved] = (await relocate(cluster, [group[1]!])) as [ClusterNode];
    await moved.start({ join: true });
    await cluster.converged();
    // The old build learns the address from an entry that the leader appends once it is connected.
    for (const node of cluster.brokers())
      await cluster.eventually(`${node.name} has the new address`, async () => {
        const { replicas } = await statusAt(cluster, node);
        const shown = replicas.map((one) => `${one.nodeId}@${one.raftAddress}@${one.grpcAddress}`);
        expect(shown).toEqual([group[0]!.peer, moved.peer, group[2]!.peer, named]);
        return true;
      });
  },
);

fromEach(
  '$name: the chaos checks pass while every restart switches a broker between the two builds',
  ({ commit }) => {
    const old = launchers.get(commit)!;
    const out = join(CHECKOUT, '.build', 'jobs', `chaos-versions-${commit}`);
    rmSync(out, { recursive: true, force: true });
    const report = runTool(process.execPath, [
      ...[RAFTMQ, 'chaos', '--old-build', join(old, '../../../..'), '--out', out],
      ...['--seed', String(TEST_SEED)],
      ...['--mix', 'kill-leader,kill-follower,kill-all,rolling-restart', '--rounds', '2'],
      ...['--durability', 'SYNC_FLUSH', '--hold', '1s', '--rate', '50', '--clients', 'raftmq'],
    ]);
    say(report.slice(report.lastIndexOf('Sends: ')));
  },
);

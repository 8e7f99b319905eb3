/* A node refuses its data directory, and an operator does what the message says. */
import { readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { errorText, silentLogger } from '@raftmq/base';
import { FaultFile, openRocksDb } from '@raftmq/broker-store';
import { AdjustableClock } from '../../harness/clocks.js';
import {
  createCluster,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
  type Settings,
} from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
import { inSync } from '../replication/witness.js';

const TOPIC = 'orders';
/** They fill two log segments. */
const BODIES = Array.from({ length: 20 }, (_, i) => `<${i}>`.padEnd(5_000, '.'));
const FIRST_SEGMENT = join('commitlog', '0'.repeat(20));

async function filled(options: ClusterOptions = {}): Promise<Cluster> {
  const settings = { segmentSizeBytes: '64KiB', electionTimeoutMs: '2s' };
  const cluster = await startCluster({ nameserver: true, settings, ...options });
  await cluster.createTopic(TOPIC);
  const client = messagingClient(cluster, 'gRPC');
  for (const body of BODIES) await client.send(TOPIC, { body });
  await cluster.converged();
  return cluster;
}

/** Starts a node that must refuse to run, and returns its message. */
async function refusalOf(node: ClusterNode, settings?: Settings): Promise<string> {
  const error = await node.start(settings).then(() => null, errorText);
  if (!node.isInProcess) expect(await node.exited()).toBe(1);
  return error ?? node.output;
}

/** Checks that a broker serves these messages, and accepts another one. */
async function expectServes(cluster: Cluster, node: ClusterNode, bodies = BODIES): Promise<void> {
  await node.ready();
  const served = await cluster.eventually('the messages are readable', async () => {
    const [topic] = await cluster.adminAt(node).topics.describe(TOPIC);
    const queueOffset = topic!.queues[0]!.minOffset;
    return cluster.remoting(node).pull(TOPIC, { queueOffset, maxMsgNums: 32 });
  });
  expect(served.map(({ body }) => String(body)).filter((one) => one !== 'new')).toEqual(bodies);
  await cluster.eventually('a send succeeds', () => cluster.remoting(node).send(TOPIC, 'new'));
}

/** Checks that the witness lets the follower take over. */
async function expectFailover(cluster: Cluster): Promise<void> {
  const [leader] = await inSync(cluster);
  await leader.stop();
  await expectServes(cluster, await cluster.leader());
}

const overwrite =
  (...names: string[]) =>
  ({ dataDir }: ClusterNode): void =>
    names.forEach((name) => writeFileSync(join(dataDir, name), 'damaged'));
const remove =
  (...names: string[]) =>
  ({ dataDir }: ClusterNode): void =>
    names.forEach((name) => rmSync(join(dataDir, name), { recursive: true }));

let movedCount = 0;
const moveAway = ({ dataDir }: ClusterNode): void =>
  renameSync(dataDir, `${dataDir}.${movedCount++}`);

/** The third column says whether the log is left. */
const LOSSES: readonly [string, (node: ClusterNode) => unknown, boolean][] = [
  ['vote-a and vote-b in', overwrite('raft/vote-a', 'raft/vote-b'), true],
  ['neither vote-a nor vote-b', remove('raft/vote-a', 'raft/vote-b'), true],
  ['peers-a and peers-b in', overwrite('raft/peers-a', 'raft/peers-b'), true],
  ['neither peers-a nor peers-b', remove('raft/peers-a', 'raft/peers-b'), true],
  ['identity.json is damaged', overwrite('identity.json'), true],
  ['the disk keeps failing', giveUpDisk, true],
  ['holds no commit log', remove('commitlog'), false],
  ['is missing, and retention has not deleted it', remove(FIRST_SEGMENT), false],
  ['The file was not changed', damageFirstSegment, false],
];

/** Writes the record of a replica that has rebuilt its stores too often. */
async function giveUpDisk({ dataDir }: ClusterNode): Promise<void> {
  (await FaultFile.open(dataDir, silentLogger)).updateNow({ reopenings: 6 });
}

/** Leaves a segment whose start nothing describes. */
function damageFirstSegment(node: ClusterNode): void {
  const names = readdirSync(join(node.dataDir, 'commitlog'));
  overwrite(...names.map((name) => join('commitlog', name)))(node);
}

describe('a node has lost a file that it cannot repair', () => {
  test('a replica of three is rebuilt from the others', async () => {
    const cluster = await filled({ replicas: 3 });
    const node = await cluster.follower();
    for (const [problem, damage] of LOSSES) {
      await node.stop();
      await damage(node);
      const message = await refusalOf(node);
      expect(message).toContain(problem);
      expect(message).toContain('move the contents of its data directory away, and start it again');
      moveAway(node);
      await node.start();
      await cluster.converged();
    }
    await cluster.run('raft', 'transfer', 'broker-a', '--to', String(node.id));
    await expectServes(cluster, node);
  });

  test('a master follows its promoted slave', async () => {
    const cluster = await filled({ pair: 'SYNC_MASTER' });
    const master = cluster.node(0);
    await master.stop();
    overwrite('raft/vote-a', 'raft/vote-b')(master);
    expect(await refusalOf(master)).toContain('for a master, first run "raftmq raft promote"');
    await cluster.run('raft', 'promote', 'broker-a', '--yes');
    moveAway(master);
    await master.start();
    await cluster.converged();
    await expectServes(cluster, cluster.node(1));
  });

  test.each(LOSSES.filter(([, , hasLog]) => hasLog))(
    'the messages of a single broker are copied out: %s',
    async (problem, damage) => {
      const node = (await filled()).node();
      await node.stop();
      await damage(node);
      const message = await refusalOf(node);
      expect(message).toContain(problem);
      expect(message).toMatch(/Do not delete.*only replica.*"raftmq restore topic --from-archive"/);
      const fresh = await startCluster();
      await fresh.run('restore', 'topic', TOPIC, '--from-archive', node.dataDir);
      await expectServes(fresh, fresh.node());
    },
  );

  test.each([
    ['a single broker', {}],
    ['a master', { pair: 'SYNC_MASTER' }],
    ['a replica of three', { replicas: 3 }],
  ] as const)('%s starts without its damaged boot manifest', async (_, topology) => {
    const cluster = await filled(topology);
    const node = cluster.node();
    await node.stop();
    overwrite('raft/boot-a', 'raft/boot-b')(node);
    expect(await refusalOf(node)).toContain('Remove both files and restart');
    remove('raft/boot-a', 'raft/boot-b')(node);
    await node.start();
    await expectServes(cluster, await cluster.converged());
  });

  test('a single broker tries its disk again', async () => {
    const cluster = await filled();
    const node = cluster.node();
    await node.stop();
    await giveUpDisk(node);
    rmSync(/To try this disk again, delete (\S+?)\.? /.exec(`${await refusalOf(node)} `)![1]!);
    await expectServes(cluster, await node.start());
  });

  test('a single broker gets its first segment back, or continues without it', async () => {
    const clock = new AdjustableClock();
    const cluster = await filled({ inject: { clock } });
    const node = cluster.node();
    const path = join(node.dataDir, FIRST_SEGMENT);
    const aside = join(cluster.directory, 'segment');
    await node.stop();
    renameSync(path, aside);
    const message = await refusalOf(node);
    expect(message).toContain('put it back');
    renameSync(aside, path);
    await expectServes(cluster, await node.start());

    await node.stop();
    const [, name] = /delete (\S+) too, start it, and accept the loss/.exec(message)!;
    remove(FIRST_SEGMENT, join('commitlog', name!))(node);
    await node.start();
    const accept = 'raft accept-loss broker-a';
    await cluster.eventually('doctor names the command', async () =>
      (await cluster.transcript('doctor')).includes(`run "raftmq ${accept}"`),
    );
    await cluster.eventually('the loss is accepted', async () => {
      const output = await cluster.transcript(`${accept} --yes`);
      if (output.includes('run the command again in a minute')) clock.turnForward(60_000);
      return output.startsWith('0 ');
    });
    await cluster.remoting().send(TOPIC, 'new');
    const received = await messagingClient(cluster, 'gRPC').consume(TOPIC, 8);
    expect(received.filter((body) => body !== 'new')).toEqual(BODIES.slice(12));
  });

  test('a single broker rebuilds a state store of an unknown format', async () => {
    const cluster = await filled();
    const node = cluster.node();
    await node.stop();
    const store = await openRocksDb(join(node.dataDir, 'state'));
    await store.write({ puts: [{ key: Buffer.from('meta'), value: Buffer.of(99) }], deletes: [] });
    await store.flush();
    await store.close();
    expect(await refusalOf(node)).toContain('remove the state directory to rebuild it');
    remove('state')(node);
    await expectServes(cluster, await node.start());
  });

  test('a witness votes again with an empty data directory', async () => {
    const cluster = await filled({ witness: true });
    const witness = cluster.witness();
    for (const [damage, advice] of [
      [overwrite('raft/witness-a', 'raft/witness-b'), 'Start it with an empty data directory'],
      [overwrite('identity.json'), 'move the contents of its data directory away'],
    ] as const) {
      await witness.stop();
      damage(witness);
      expect(await refusalOf(witness)).toContain(advice);
      moveAway(witness);
      await (await witness.start()).ready();
    }
    await expectFailover(cluster);
  });
});

describe('a data directory does not fit the settings', () => {
  test('the settings are corrected', async () => {
    const cluster = await filled({ witness: true });
    const node = await cluster.follower();
    const other = await cluster.leader();
    const witness = cluster.witness();
    await Promise.all([node.stop(), witness.stop()]);
    const mistakes: [ClusterNode, Settings, string][] = [
      [node, { brokerGroup: 'broker-b' }, 'correct the configuration'],
      [node, { dataDir: other.dataDir }, 'give this one another data directory'],
      [node, { dataDir: witness.dataDir }, 'give the broker a directory of its own'],
      [witness, { dataDir: node.dataDir }, 'give the witness a directory of its own'],
    ];
    for (const [one, settings, advice] of mistakes)
      expect(await refusalOf(one, settings)).toContain(advice);
    // No refused start has changed a directory.
    await cluster.start();
    await expectServes(cluster, await cluster.converged());
  });

  test('the list of peers is corrected', async () => {
    const cluster = await filled({ replicas: 3 });
    const node = cluster.node();
    await node.stop();
    const peers = String(node.settings['peers']).replace(';2@', ';7@');
    expect(await refusalOf(node, { peers })).toContain('Correct peers');
    await node.start();
    await expectServes(cluster, await cluster.converged());
  });

  test('the machine of a removed replica is used again', async () => {
    const cluster = await filled({ replicas: 3 });
    const removed = await cluster.follower();
    await cluster.run('raft', 'remove', 'broker-a', String(removed.id), '--yes');
    await removed.stop();
    expect(await refusalOf(removed)).toMatch(
      /empty data directory and a new nodeId \(a broker also with --join true\), then run "raftmq raft add"/,
    );
    moveAway(removed);
    // The same addresses, and otherwise the same settings.
    await removed.start({ nodeId: 3, join: true });
    await cluster.run('raft', 'add', 'broker-a', removed.peer.replace(/^\d+/, '3'));
    await cluster.run('raft', 'transfer', 'broker-a', '--to', '3');
    await expectServes(cluster, removed);
  });

  test('a restore is completed, and its broker starts under the right settings', async () => {
    const original = await filled();
    const backup = temporaryDirectory();
    await original.run('backup', '--to', backup);
    const cluster = await createCluster();
    const node = cluster.node();
    const restore = ['restore', '--from', backup, '--data-dir', node.dataDir];
    await cluster.run(...restore);
    // A restore deletes this file last.
    writeFileSync(join(node.dataDir, 'restoring'), '');
    expect(await refusalOf(node)).toContain('run the same `raftmq restore` again');
    await cluster.run(...restore);
    expect(await refusalOf(node, { brokerGroup: 'broker-b' })).toContain('correct the names');
    expect(await refusalOf(node, { join: true })).toContain('remove "join"');
    await expectServes(cluster, await node.start());
  });

  test('a restored broker group uses its witness once that has an empty data directory', async () => {
    const errors: string[] = [];
    const logger = { ...silentLogger, error: (_: object, text: string) => void errors.push(text) };
    const cluster = await filled({
      witness: true,
      inject: { logger: { ...logger, child: () => logger } },
    });
    const backup = temporaryDirectory();
    await cluster.run('backup', '--to', backup);
    for (const node of cluster.brokers()) await node.stop();
    await cluster.nameserver.restart();
    for (const node of cluster.brokers()) {
      moveAway(node);
      await cluster.run('restore', '--from', backup, '--data-dir', node.dataDir);
    }
    await Promise.all(cluster.brokers().map((node) => node.start()));
    await cluster.eventually('a replica logs the remedy', () =>
      errors.some((text) => /^witness .* start it with an empty data directory$/.test(text)),
    );
    await cluster.witness().stop();
    moveAway(cluster.witness());
    await cluster.witness().start();
    await expectFailover(cluster);
  });

  test('a single broker that was started as a slave is corrected', async () => {
    const cluster = await filled();
    const node = cluster.node();
    await node.stop();
    await node.start({ brokerRole: 'SLAVE', brokerId: 1 });
    await cluster.eventually('doctor names the remedy', async () =>
      (await cluster.transcript('doctor')).includes('that of a master: correct brokerRole'),
    );
    await expectServes(cluster, await node.restart());
  });

  test('a broker that has run under the name of another broker group gets its own', async () => {
    const cluster = await filled();
    const second = await cluster.createBroker(0);
    await second.restart({ namesrvAddr: undefined });
    await second.stop();
    expect(await refusalOf(second)).toMatch(/Set another brokerGroup .* and a new, empty dataDir/);
    await second.restart({ brokerGroup: 'broker-b', dataDir: `${second.dataDir}.new` });
    await cluster.eventually('a send succeeds', () => cluster.remoting(second).send(TOPIC, 'new'));
    await expectServes(cluster, cluster.brokers()[0]!);
  });
});

/* Clones brokers into a staging cluster, and tries to change the original from there. */
import { cpSync } from 'node:fs';
import { type Cluster, type ClusterNode, type Settings } from '../../harness/index.js';

/** One command for each kind of state that a cluster shares or stores. */
const CHANGES = [
  'topic create experiment',
  'topic create orders --queues 16',
  'topic retention orders --age 1h --yes',
  'message send --topic orders --body staging',
  'group create testers',
  'group update billing --max-attempts 2',
  'consumer reset --group billing --topic orders --to end --yes',
  'consumer delete-offsets --group billing --topic orders --yes',
  'config set retentionMs 1h --yes',
  'user create mallory --generate-password',
  'acl grant mallory --role producer --topic orders',
  'quota set user mallory --send-messages 1',
  'raft transfer broker-a --to 1',
  'raft remove broker-a 2 --allow-message-loss --yes',
  'cluster drain broker-a --yes',
  'cluster correct-clock --yes',
  'cluster upgrade',
  'topic purge orders --yes',
  'group delete billing --yes',
  'topic delete orders --yes',
  'cluster forget broker-b --yes',
];

/** Gives a cluster the topic `orders` with one message, and the consumer group `billing`. */
export async function seed(cluster: Cluster): Promise<void> {
  await cluster.createTopic('orders');
  await cluster.run('group', 'create', 'billing');
  await cluster.run('message', 'send', '--topic', 'orders', '--body', 'paid');
}

/**
 * Copies a broker into `staging`, without starting the copy. It has new ports and the NameServers of
 * `staging`, and otherwise the original's settings, including its `peers`.
 */
export async function cloneOf(
  original: ClusterNode,
  staging: Cluster,
  settings: Settings = {},
): Promise<ClusterNode> {
  const copy = await staging.createBroker(original.id, original.group);
  const wasRunning = original.isRunning;
  await original.stop();
  cpSync(original.dataDir, copy.dataDir, { recursive: true });
  if (wasRunning) await original.start();
  const { peers, brokerRole, brokerId } = original.settings;
  copy.settings = { ...copy.settings, peers, brokerRole, brokerId, ...settings };
  return copy;
}

/** @returns the commands that succeeded */
export async function changeEverything(staging: Cluster): Promise<string[]> {
  const done: string[] = [];
  for (const line of CHANGES) {
    const { code, stderr } = await staging.cli(line.split(' '));
    if (code === 2) throw new Error(`"${line}" is not a valid command: ${stderr}`);
    if (code === 0) done.push(line);
  }
  return done;
}

/** The term, the members and the state digest of each broker group, once its replicas agree. */
export async function stateOf(cluster: Cluster): Promise<unknown> {
  const states = [];
  for (const group of cluster.groups) {
    await cluster.converged(cluster.brokers(group));
    const { term, replicas } = await cluster.raftStatus(cluster.brokers(group));
    states.push({ term, replicas: replicas.map(({ id, digest }) => ({ id, digest })) });
  }
  return states;
}

/** The findings with this code, as JSON. */
export async function findingsOf(cluster: Cluster, code: string): Promise<string> {
  const { findings } = await cluster.admin.cluster.diagnose();
  return JSON.stringify(findings.filter((one) => one.code === code));
}

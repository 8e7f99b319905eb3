/* Clones brokers into a staging cluster, and tries to change the original from there. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster, type ClusterNode, type Settings } from '../../harness/index.js';

/**
 * Every command that changes the cluster which it calls. `$ID` is a message that the original has
 * too, and `$FILE` a new file. `copies.test.ts` checks that no command is missing.
 */
export const CHANGES = [
  'topic create experiment',
  'topic create orders --queues 16',
  'topic retention orders --age 1h --yes',
  'message send --topic orders --body staging',
  'quickstart producer --topic orders --count 1',
  'group create testers',
  'group update billing --max-attempts 2',
  'message verify $ID --group billing',
  'delayed recall $ID --yes',
  'transaction commit $ID',
  'transaction rollback $ID --yes',
  'transaction resume --topic orders',
  'consumer skip billing $ID --yes',
  'consumer retry billing',
  'dlq resend billing --all',
  'dlq discard billing --all --yes',
  'lane open billing-canary --of billing --percent 5',
  'lane close billing-canary',
  'consumer reset --group billing --topic orders --to end --yes',
  'consumer delete-offsets --group billing --topic orders --yes',
  'config set retentionMs 1h --yes',
  'config unset retentionMs --yes',
  'user create mallory --generate-password',
  'user password mallory --generate-password',
  'user update mallory --type Super',
  'user disable mallory',
  'user enable mallory',
  'acl grant mallory --role producer --topic orders',
  'acl deny mallory --topic payments',
  'acl revoke mallory --role producer --topic orders',
  'acl import $FILE/acl.yml',
  'quota set user mallory --send-messages 1',
  'quota delete user mallory',
  'user delete mallory --yes',
  'apply -f $FILE/resources.yml',
  'raft scrub broker-a',
  'raft accept-loss broker-a --yes',
  'raft promote broker-a --yes',
  'raft recover broker-a --yes',
  'raft transfer broker-a --to 1',
  'raft add broker-a 5@127.0.0.1:1@127.0.0.1:1',
  'raft replace broker-a 2@127.0.0.1:1@127.0.0.1:1',
  'raft remove broker-a 2 --allow-message-loss --yes',
  'cluster drain broker-a --yes',
  'cluster resume broker-a',
  'cluster join broker-b --timeout 2',
  'cluster decommission broker-b --timeout 2',
  'cluster correct-clock --yes',
  'cluster upgrade finalize',
  'topic purge orders --yes',
  'group delete billing --yes',
  'topic delete orders --yes',
  'cluster forget broker-b --yes',
];

const FILES = {
  'acl.yml': 'accounts: [{ accessKey: imported, secretKey: dummy-password, admin: true }]',
  'resources.yml': 'topics: [{ name: applied }]',
};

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
export async function changeEverything(staging: Cluster, original: Cluster): Promise<string[]> {
  const done: string[] = [];
  for (const [name, text] of Object.entries(FILES))
    writeFileSync(join(staging.directory, name), text);
  const { stdout: listed } = await original.cli('message list --topic orders --json --count 1');
  const [, id] = /"messageId": ?"(\w+)"/.exec(listed)!;
  const filled = (word: string): string =>
    word.replace('$ID', id!).replace('$FILE', staging.directory);
  for (const line of CHANGES) {
    const { code, stderr } = await staging.cli(line.split(' ').map(filled));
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

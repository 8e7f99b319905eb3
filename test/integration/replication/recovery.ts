/* What the tests of `raftmq raft recover` share. They act only on what `raftmq doctor` prints. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { type Finding, type RecoveryVerdict } from '@raftmq/client';
import { type Cluster, type ClusterNode } from '../../harness/index.js';

/**
 * Copies the data directory of an idle member.
 * @returns a function that replaces the directory with that copy, once the member has stopped
 */
export function snapshotOf({ dataDir }: ClusterNode): () => void {
  const copy = `${dataDir}.copy`;
  cpSync(dataDir, copy, { recursive: true, filter: (path) => !path.includes('lock.') });
  return () => {
    rmSync(dataDir, { recursive: true });
    renameSync(copy, dataDir);
  };
}

/** Replaces the data directory of a stopped member with a copy, as a move to another disk does. */
export function moveToCopy(node: ClusterNode): void {
  snapshotOf(node)();
}

/** Waits until `doctor` gives a broker group this verdict, and returns that finding. */
export function untilVerdict(
  cluster: Cluster,
  verdict: RecoveryVerdict,
  members = '',
): Promise<Finding> {
  return cluster.eventually(`doctor says "${verdict}" ${members}`, async () => {
    const { findings } = await cluster.admin.cluster.diagnose();
    const found = findings.find(({ code }) => code === 'group-down');
    const { verdict: given, members: named } = found?.parameters ?? {};
    if (given !== verdict || (members !== '' && named !== members))
      throw new Error(JSON.stringify(findings));
    return found;
  });
}

/**
 * Waits for a verdict that offers a recovery, and runs the command that `doctor` prints.
 * @returns its output
 */
export async function recoverAsAdvised(
  cluster: Cluster,
  verdict: 'recover' | 'wait',
  members = '',
): Promise<string> {
  const { remedy } = await untilVerdict(cluster, verdict, members);
  const command = /run "raftmq (.*?)"/.exec(remedy)![1]!.split(' ');
  const hasSecret = cluster.node().settings['clusterSecretFile'] !== undefined;
  const secret = hasSecret ? ['--cluster-secret-file', cluster.secretFile] : [];
  const output = await cluster.transcript([...command, '--yes', ...secret]);
  if (!/^0 .*is recovered/s.test(output)) throw new Error(`${output}\n${cluster.output}`);
  return output;
}

/** The bodies of the messages in a topic, in the order of their offsets. */
export async function bodiesOf(
  cluster: Cluster,
  node: ClusterNode,
  topic: string,
): Promise<string[]> {
  await node.ready();
  return (await cluster.remoting(node).pull(topic)).map(({ body }) => body.toString());
}

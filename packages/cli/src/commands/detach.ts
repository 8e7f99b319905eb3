import { existsSync } from 'node:fs';
import { lockDataDirectory, nodeDisk, MqError, silentLogger } from '@raftmq/base';
import {
  checkDetachable,
  detachCopy,
  hasMoved,
  hostFile,
  hostLocationOf,
} from '@raftmq/broker-store';
import { BROKER_NAME_PATTERN } from '@raftmq/protocol';
import { type Command, JSON_OPTION, printChange, UsageError } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';

/** `raftmq detach`. */
export const detachCommand: Command = {
  positionals: [],
  options: {
    'data-dir': { value: 'DIR', doc: 'the copied data directory of a stopped broker' },
    cluster: { value: 'NAME', doc: 'the name of the new cluster; not that of the original' },
    force: { doc: 'also detach a copy that has the path and the IP addresses of its original' },
    ...YES_OPTION,
    ...JSON_OPTION,
  },
  notes: [
    'The copy keeps its messages, topics, offsets and users. It forgets the replicas and the addresses of the original, and never changes or deletes its objects in S3.',
    'Run it on the copy of one replica of each broker group. It connects to nothing, and cannot be undone.',
  ],
  run: async (context) => {
    const dataDir = context.options.required('data-dir');
    const cluster = context.options.required('cluster');
    if (!BROKER_NAME_PATTERN.test(cluster))
      throw new UsageError(`--cluster is "${cluster}"; use letters, digits, "_" and "-"`);
    if (!existsSync(dataDir)) throw new UsageError(`the directory ${dataDir} does not exist`);
    const { group, nodeId, cluster: original } = await checkDetachable(nodeDisk, dataDir, cluster);
    const lock = await lockDataDirectory(dataDir);
    try {
      if (!context.options.flag('force')) await refuseOriginal(dataDir);
      await confirm(context, `detach ${dataDir}`, () => [
        `replica ${nodeId} of ${group} in the cluster ${original}, unless this directory is a copy`,
      ]);
      await detachCopy(nodeDisk, dataDir, cluster);
    } finally {
      await lock.release();
    }
    printChange(
      context,
      `${dataDir} now holds ${group} of the cluster ${cluster}. Start its broker with that cluster name (brokerClusterName in broker.conf) and its own NameServers, and without the peers, join and floatingAddress of the original.`,
      { dataDir, cluster, brokerGroup: group },
    );
    return 0;
  },
};

async function refuseOriginal(dataDir: string): Promise<void> {
  const record = await hostFile({
    disk: nodeDisk,
    directory: dataDir,
    logger: silentLogger,
  }).load();
  if (record === null || hasMoved(record, await hostLocationOf(dataDir, ''))) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `${dataDir} is not a copy: it has served the cluster ${record.cluster} at this path and with the IP addresses of this machine. Run the command on the clone; if this is the clone, add --force`,
  );
}

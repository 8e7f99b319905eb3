import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { makeNonBlocking, MqError, standardOutput } from '@raftmq/base';
import { GroupAddresses } from '../cluster/nameservers/addresses.js';
import { configuredPeers, memberAddress } from '../config/node-settings.js';
import { type BrokerSettings } from '../config/settings.js';

const PORT_STEP = 100;
const PORT_MAX = 65_535;

/** What one replica runs with. */
export interface ReplicaSpec {
  readonly settings: BrokerSettings;
  /** The metrics port was not set explicitly, so the next free port may be used. */
  readonly anyMetricsPort: boolean;
}

/**
 * The settings of each replica of this process; see the setting `groups`.
 * @throws MqError CONFIG_INVALID when the groups could not find each other, have no ports, or would
 *   overlook their data
 */
export function settingsOfGroups(settings: BrokerSettings): readonly BrokerSettings[] {
  const { groups, brokerGroup: group, dataDir } = settings;
  const invalid = (why: string): MqError =>
    new MqError('CONFIG_INVALID', `setting "groups" is ${groups}, ${why}`);
  const hasLog = (directory: string): boolean => existsSync(join(directory, 'commitlog'));
  const folder = join(dataDir, group);
  if (groups === 1) {
    if (hasLog(dataDir) || !hasLog(folder)) return [settings];
    throw invalid(
      `and ${dataDir} has a folder for each group: set it as before, or dataDir to ${folder}`,
    );
  }
  if (hasLog(dataDir))
    throw invalid(
      `and ${dataDir} has the data of one group: move all that is in it into ${folder}`,
    );
  if (settings.namesrvAddr.length === 0)
    throw invalid('and broker groups find each other through NameServers: set "namesrvAddr"');
  const first = new GroupAddresses(settings, configuredPeers(settings), () => settings.grpcPort);
  return Array.from({ length: groups }, (_, index) => {
    const shift = (port: number): number => {
      const shifted = port === 0 ? 0 : port + index * PORT_STEP;
      if (shifted <= PORT_MAX) return shifted;
      throw invalid(`and the port ${port} would become ${shifted}: choose a lower one`);
    };
    const name = index === 0 ? group : `${group}${index + 1}`;
    return {
      ...settings,
      brokerGroup: name,
      dataDir: join(dataDir, name),
      grpcPort: shift(settings.grpcPort),
      advertisedPort: shift(settings.advertisedPort),
      remotingPort: shift(first.remotingPort ?? settings.remotingPort),
      adminPort: shift(settings.adminPort),
      raftPort: shift(settings.raftPort),
      metricsPort: shift(settings.metricsPort),
      peers: configuredPeers(settings).map((peer) => {
        const ports = { raftPort: shift(peer.raftPort), grpcPort: shift(peer.grpcPort) };
        return `${peer.nodeId}@${memberAddress({ ...peer, ...ports })}`;
      }),
    };
  });
}

/**
 * Runs `program` on one worker thread per replica. Each reads `workerData.replica` and stops at its
 * first message. If one fails, all stop, so that the supervisor restarts the process.
 * @returns the highest exit code
 */
export async function runOnThreads(
  program: string,
  orders: readonly ReplicaSpec[],
  signalled: Promise<string>,
): Promise<number> {
  // The workers' output is piped into these streams.
  for (const name of ['stdout', 'stderr'] as const) {
    process[name].setMaxListeners(0);
    makeNonBlocking(name);
  }
  const threads = orders.map((replica) => new Worker(program, { workerData: { replica } }));
  const stopAll = (signal: string): void => threads.forEach((one) => one.postMessage(signal));
  void signalled.then(stopAll);
  const ends = threads.map(async (thread, index) => {
    const { brokerGroup: group } = orders[index]!.settings;
    thread.on('error', ({ message }) =>
      standardOutput('stderr').write(`raftmq broker: ${group}: ${message}\n`, 'essential'),
    );
    const code = await new Promise<number>((resolve) => thread.once('exit', resolve));
    if (code !== 0) stopAll(`${group} has failed`);
    return code;
  });
  return Math.max(...(await Promise.all(ends)));
}

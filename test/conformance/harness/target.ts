import { spawnSync } from 'node:child_process';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { APPLICATION, createUsers } from './access.js';
import { type Scenario } from './scenarios.js';

/** The cluster that the programs run against. */
export interface Target {
  /** `host:port;host:port`. An SDK that takes one address gets another broker for each `turn`. */
  endpoints(singleAddress: boolean, turn: number): string;
  /** Creates what a scenario needs. */
  prepare(scenario: Scenario, topic: string, group: string): Promise<void>;
  /** The variables with the credentials of the programs. */
  readonly env: Readonly<Record<string, string>>;
  /** Null for an external server. */
  readonly cluster: Cluster | null;
  /** Null for an external server, which the tests cannot kill. */
  readonly killer: LeaderKiller | null;
  stop(): Promise<void>;
}

interface LeaderKiller {
  /**
   * Finds the leader in advance, so that the kill itself takes no time.
   * @returns a `turn` for {@link Target.endpoints} whose broker is not killed
   */
  aim(): Promise<{ readonly survivorTurn: number }>;
  kill(): Promise<void>;
  /** Waits until all replicas are up again. */
  recover(): Promise<void>;
}

/** Names that a scenario needs, in each of its namespaces. */
function names(scenario: Scenario, base: string, suffixes: readonly string[]): string[] {
  return (scenario.namespaces ?? ['']).flatMap((namespace) =>
    suffixes.map((suffix) => `${namespace === '' ? '' : `${namespace}%`}${base}${suffix}`),
  );
}

/**
 * Transaction checks start early, so that tests are short, and continue until all programs are
 * halfway. Topics are not created on demand.
 */
const SETTINGS = {
  transactionCheckFirstMs: '3s',
  transactionCheckIntervalMs: '2s',
  transactionCheckMax: '1000',
  autoCreateTopic: 'false',
};

/** A cluster of three replicas on this machine, which enforces authentication. */
async function ownCluster(): Promise<Target> {
  const cluster = await startCluster({ dev: true, settings: SETTINGS, secure: true });
  const { admin } = cluster;
  await createUsers(admin);
  let leader: ClusterNode;
  return {
    endpoints: (singleAddress, turn) =>
      singleAddress ? cluster.node(turn % 3).grpc : cluster.endpoints,
    prepare: async (scenario, topic, group) => {
      for (const name of names(scenario, topic, scenario.topics ?? ['']))
        await admin.topics.createOrUpdate({
          name,
          type: scenario.topicType,
          queues: 8,
          permission: 6,
        });
      for (const { suffix, fifo = false, maxAttempts = 17 } of scenario.groups)
        for (const name of names(scenario, group, [suffix]))
          await admin.consumerGroups.createOrUpdate({ name, fifo, maxAttempts });
    },
    env: { ACCESS_KEY: APPLICATION.user, SECRET_KEY: APPLICATION.password },
    cluster,
    killer: {
      aim: async () => {
        leader = await cluster.leader();
        return { survivorTurn: leader === cluster.node(0) ? 1 : 0 };
      },
      kill: () => leader.kill(),
      recover: () => cluster.ready(),
    },
    stop: async () => void (await cluster.stop()),
  };
}

/**
 * An external server, for comparison. `RAFTMQ_TEST_ENDPOINTS` is its address. `RAFTMQ_TEST_ADMIN`
 * is a command that is run with `topic NAME TYPE` or `group NAME fifo|plain MAX_ATTEMPTS`.
 */
function otherServer(endpoints: string, adminCommand: string): Target {
  const admin = (...args: string[]): void => {
    const done = spawnSync(adminCommand, args, { encoding: 'utf8' });
    if (done.status !== 0) throw new Error(`${adminCommand} ${args.join(' ')}: ${done.stderr}`);
  };
  return {
    endpoints: () => endpoints,
    prepare: async (scenario, topic, group) => {
      for (const name of names(scenario, topic, scenario.topics ?? ['']))
        admin('topic', name, scenario.topicType);
      for (const { suffix, fifo = false, maxAttempts = 17 } of scenario.groups)
        for (const name of names(scenario, group, [suffix]))
          admin('group', name, fifo ? 'fifo' : 'plain', String(maxAttempts));
    },
    env: {},
    cluster: null,
    killer: null,
    stop: async () => {},
  };
}

/** The target of this run: a new cluster of ours unless the environment names another. */
export function openTarget(): Promise<Target> {
  const endpoints = process.env['RAFTMQ_TEST_ENDPOINTS'];
  if (endpoints === undefined) return ownCluster();
  return Promise.resolve(otherServer(endpoints, process.env['RAFTMQ_TEST_ADMIN'] ?? 'true'));
}

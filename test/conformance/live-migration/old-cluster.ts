/* A real Apache RocketMQ cluster, in the namespaces and the working directory of this process. */
import { type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { parseJsonBody, READ_WRITE, responseCode, TypedRemotingClient } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { java, launch, settingsFile } from '../../bench/peers/systems.js';
import { credentialsOf } from '../../harness/index.js';
import { QUICK_JVM } from '../harness/maven.js';

export const CLUSTER = 'Retail';
export const OLD_HOSTS = ['10.0.1.1', '10.0.1.2'];
export const PROXY = `${OLD_HOSTS[0]}:18081`;
export const ACL_FILE = 'conf/plain_acl.yml';
export const OLD_ADMIN = credentialsOf('operator');
export const APP_USER = credentialsOf('shop-app');
const TIMEOUT_MS = 60_000;

export interface OldOptions {
  readonly release: '4.9' | '5.5';
  /** Two NameServers and two broker groups, the first with a slave. Otherwise one of each. */
  readonly isFull: boolean;
  /** Instead, one broker group of three DLedger replicas. */
  readonly hasDLedger?: true;
  readonly hasAcl?: true;
  /** Settings of all brokers. */
  readonly settings?: object;
}

interface Route {
  readonly queueDatas: readonly { brokerName: string; perm: number }[];
  readonly brokerDatas: readonly { brokerName: string; brokerAddrs: Record<number, string> }[];
}

export class OldCluster {
  /** Apache's servers listen on all addresses, so each has its own port. */
  readonly nameservers: readonly string[];
  /** The addresses of the masters, by name. */
  readonly masters = new Map<string, string>();
  readonly #options: OldOptions;
  readonly #transport: RemotingClient;
  readonly #processes = new Map<string, ChildProcess>();

  constructor(options: OldOptions) {
    this.#options = options;
    this.#transport = new RemotingClient({ credentials: options.hasAcl ? OLD_ADMIN : null });
    const hosts = OLD_HOSTS.slice(0, options.isFull ? 2 : 1);
    this.nameservers = hosts.map((host, i) => `${host}:${19_876 + i}`);
  }

  get namesrvAddr(): string {
    return this.nameservers.join(';');
  }

  async start(): Promise<void> {
    writeConfiguration();
    for (const [i, address] of this.nameservers.entries()) {
      const file = settingsFile(`namesrv-${i}`, { listenPort: address.split(':')[1] });
      await this.#launch(address, 'namesrv.NamesrvStartup', '-c', file);
    }
    await this.startEmpty();
    // A broker reports its start also if its first registration has timed out.
    await waitFor(
      async () => (await this.brokers()).length === this.masters.size,
      'the NameServer lists every master',
    );
  }

  /** Starts the brokers without any data. */
  async startEmpty(): Promise<void> {
    const { isFull, hasDLedger = false, hasAcl = false, settings } = this.#options;
    const pairs = [
      { brokerName: 'broker-a', brokerId: 0 },
      { brokerName: 'broker-b', brokerId: 0 },
      { brokerName: 'broker-a', brokerId: 1, brokerRole: 'SLAVE' },
    ];
    const replicas = [0, 1, 2].map((brokerId, _, all) => ({
      brokerName: 'broker-a',
      brokerId,
      enableDLegerCommitLog: true,
      dLegerGroup: 'broker-a',
      dLegerPeers: all.map((id) => `n${id}-${OLD_HOSTS[0]}:${40_911 + id}`).join(';'),
      dLegerSelfId: `n${brokerId}`,
      mappedFileSizeCommitLog: 2 ** 26,
    }));
    const brokers = hasDLedger ? replicas : pairs.slice(0, isFull ? 3 : 1);
    for (const [i, own] of brokers.entries()) {
      const name = `${own.brokerName}-${own.brokerId}`;
      const listenPort = 20_911 + 10 * i;
      for (const path of [name, `${name}.log`]) rmSync(path, { recursive: true, force: true });
      const file = settingsFile(name, {
        brokerClusterName: CLUSTER,
        namesrvAddr: this.namesrvAddr,
        brokerIP1: OLD_HOSTS[0],
        brokerIP2: OLD_HOSTS[0],
        listenPort,
        haListenPort: listenPort + 1,
        storePathRootDir: resolve(name),
        aclEnable: hasAcl,
        // Otherwise it refuses a send that has waited 200 ms for a busy machine.
        brokerFastFailureEnable: false,
        ...own,
        ...settings,
      });
      await this.#launch(name, 'broker.BrokerStartup', '-c', file);
      if (own.brokerId === 0) this.masters.set(own.brokerName, `${OLD_HOSTS[0]}:${listenPort}`);
    }
    if (hasDLedger) await this.#findLeader();
  }

  /** Kills the leader of the DLedger group, and waits for the next one. */
  async failOver(): Promise<void> {
    const before = this.masters.get('broker-a')!;
    await this.stop(`broker-a-${(Number(before.split(':')[1]) - 20_911) / 10}`, 'SIGKILL');
    await this.#findLeader(before);
  }

  async #findLeader(before = ''): Promise<void> {
    const leader = async (): Promise<string | false> => {
      const group = (await this.brokers()).find(({ brokerName }) => brokerName === 'broker-a');
      return (group?.brokerAddrs[0] ?? before) !== before && group!.brokerAddrs[0]!;
    };
    this.masters.set('broker-a', await waitFor(leader, 'DLedger has a leader', 2 * TIMEOUT_MS));
  }

  /** Starts the proxy as a process of its own, which is its cluster mode. */
  async startProxy(): Promise<void> {
    const ports = { grpcServerPort: Number(PROXY.split(':')[1]), remotingListenPort: 18_080 };
    writeFileSync('proxy.json', JSON.stringify({ rocketMQClusterName: CLUSTER, ...ports }));
    const words = ['-pm', 'cluster', '-n', this.namesrvAddr, '-pc', resolve('proxy.json')];
    const command = java('Proxy', ...QUICK_JVM, 'org.apache.rocketmq.proxy.ProxyStartup', ...words);
    this.#processes.set('proxy', await launch('proxy', command, /startup successfully/));
  }

  /** Stops a NameServer by its address, or a broker group, slave first, as `mqshutdown` does. */
  async stop(name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    for (const [own, child] of [...this.#processes].reverse()) {
      if (!own.startsWith(name)) continue;
      child.kill(signal);
      await once(child, 'exit');
      this.#processes.delete(own);
    }
  }

  at(address: string): TypedRemotingClient {
    return new TypedRemotingClient({ transport: this.#transport, address, timeoutMs: TIMEOUT_MS });
  }

  /** Does what `mqadmin updateTopic -c` does: changes every master that the NameServer lists, or one. */
  async updateTopic(topic: string, fields: object = {}, only?: string): Promise<void> {
    const defaults = { readQueueNums: 4, writeQueueNums: 4, perm: READ_WRITE, order: false };
    const request = { topic, defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG', ...defaults };
    const masters = (await this.brokers())
      .filter(({ brokerName }) => brokerName === (only ?? brokerName))
      .flatMap(({ brokerAddrs }) => brokerAddrs[0] ?? []);
    for (const address of masters)
      await this.at(address).call('UPDATE_AND_CREATE_TOPIC', { ...request, ...fields });
    const isRouted = async (nameserver: string): Promise<boolean> => {
      const permissions = await this.permissions(topic, nameserver);
      return [...this.masters.keys()].every((name) => name in permissions);
    };
    for (const one of this.nameservers) await waitFor(() => isRouted(one), `a route of ${topic}`);
  }

  async createGroup(groupName: string, fields: object = {}): Promise<void> {
    const body = { groupName, ...fields };
    for (const address of this.masters.values())
      await this.at(address).call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { body });
  }

  /** The broker groups at the first NameServer. */
  async brokers(): Promise<Route['brokerDatas']> {
    const { brokerAddrTable } = await this.at(this.nameservers[0]!).json<{
      brokerAddrTable: Record<string, Route['brokerDatas'][number]>;
    }>('GET_BROKER_CLUSTER_INFO');
    return Object.values(brokerAddrTable);
  }

  /** The permission of a topic's queues in its route, by broker group. */
  async permissions(
    topic: string,
    nameserver = this.nameservers[0]!,
  ): Promise<Record<string, number>> {
    const response = await this.at(nameserver).invoke('GET_ROUTEINFO_BY_TOPIC', { topic });
    if (response.code !== responseCode.SUCCESS) return {};
    const { queueDatas } = parseJsonBody<Route>(response);
    return Object.fromEntries(queueDatas.map(({ brokerName, perm }) => [brokerName, perm]));
  }

  async #launch(name: string, mainClass: string, ...words: string[]): Promise<void> {
    const jars = this.#options.release === '4.9' ? 'Release4' : 'Remoting';
    const command = java(jars, ...QUICK_JVM, `org.apache.rocketmq.${mainClass}`, ...words);
    this.#processes.set(name, await launch(name, command, /boot success/));
  }
}

function writeConfiguration(): void {
  mkdirSync('conf', { recursive: true });
  for (const server of ['namesrv', 'broker'])
    writeFileSync(`conf/logback_${server}.xml`, '<configuration/>');
  const accounts = [
    { ...OLD_ADMIN, admin: true },
    { ...APP_USER, admin: false, defaultTopicPerm: 'PUB|SUB', defaultGroupPerm: 'SUB' },
  ];
  // JSON is also YAML.
  writeFileSync(ACL_FILE, JSON.stringify({ accounts }, null, 2));
}

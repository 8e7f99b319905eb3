/*
 * A real cluster for a test, in any topology. It owns its directory, its ports and its clients, and
 * stops with the test or `describe` block that started it. See docs/internals/testing.md.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterSecret, WitnessKey } from '@raftmq/auth';
import { assert } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { NodeProcess } from '@raftmq/cli';
import {
  AdminClient,
  Producer,
  PushConsumer,
  SimpleConsumer,
  type AdminClientOptions,
  type ClientCredentials,
  type NewUser,
  type ProducerOptions,
  type PullConsumerOptions,
  type PushConsumerOptions,
  type RaftGroupStatus,
  type SimpleConsumerOptions,
  type TopicInfo,
  PullConsumer,
} from '@raftmq/client';
import { READ_WRITE } from '@raftmq/protocol';
import { onCleanup, releaseAll } from './cleanup.js';
import { RAFTMQ, raftmqInProcess, type CommandResult, type Variables } from './commands.js';
import { GrpcCaller } from './grpc-caller.js';
import { ClusterNode, type RunOptions, type Settings } from './node.js';
import { HOST, reservePorts } from './ports.js';
import { TestRemotingClient } from './remoting-client.js';
import { Traffic } from './traffic.js';

export const CLUSTER_SECRET = 'dummy-cluster-secret-0123456789abcdef';

/** The credentials of a test user. The first administrator is `admin`. */
export function credentialsOf(name: string): ClientCredentials {
  return { accessKey: name, secretKey: `dummy-password-of-${name}` };
}

export interface GroupOptions {
  /** Replicas in each broker group. Default: 1. */
  readonly replicas?: number;
  /** Makes each broker group a master (node 0) and a slave (node 1). */
  readonly pair?: 'SYNC_MASTER' | 'ASYNC_MASTER';
  /** Gives each broker group two replicas and a witness (node 2), which is always a process. */
  readonly witness?: boolean;
  /** Broker settings. */
  readonly settings?: Settings;
}

export interface ClusterOptions extends GroupOptions, RunOptions {
  /** Broker groups, named `broker-a`, `broker-b`, and so on. May be 0. Default: 1. */
  readonly groups?: number;
  /** Whether there is a NameServer, or its settings. Default: with a pair or several groups. */
  readonly nameserver?: boolean | Settings;
  /** Enforces access control. The cluster's clients are `admin` unless a test names another user. */
  readonly secure?: boolean;
  /** More users of a secured cluster, with the passwords of {@link credentialsOf}. */
  readonly users?: readonly Omit<NewUser, 'password'>[];
  /** Gives the nodes a cluster secret. Default: if secured. */
  readonly clusterSecret?: boolean;
  /** Connects clients and nodes through the relays of {@link Cluster.traffic}. */
  readonly recordTraffic?: boolean;
  /**
   * Takes the defaults from `raftmq dev`: a NameServer and three replicas as processes that restart
   * automatically, a cluster secret, `autoCreateTopic`, and a separate remoting port.
   */
  readonly dev?: boolean;
}

const DEV_OPTIONS: ClusterOptions = {
  replicas: 3,
  processes: true,
  autoRestart: true,
  clusterSecret: true,
  nameserver: { allowAnonymous: true },
};

/**
 * In-process nodes and their clients stall together when the test's process does. That must cause
 * neither an election nor a timeout. A stopped leader is still replaced at once.
 */
const IN_PROCESS_SETTINGS = { electionTimeoutMs: '10s' };
const IN_PROCESS_CLIENT = { requestTimeoutMs: 30_000 };

/** The options of a client. The endpoints and credentials default to those of the cluster. */
type OwnOptions<T> = Omit<T, 'endpoints'> & { readonly endpoints?: string };

/** Starts a cluster, and waits until it is ready. The default is one broker in this process. */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await createCluster(options);
  try {
    return await cluster.start();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** Creates the nodes without starting them, so that a test can prepare their data or settings. */
export async function createCluster(given: ClusterOptions = {}): Promise<Cluster> {
  const options = { ...(given.dev === true && DEV_OPTIONS), ...given };
  const { groups = 1, nameserver = groups > 1 || options.pair !== undefined } = options;
  const cluster = new Cluster(options);
  if (nameserver !== false) await cluster.createNameserver(nameserver === true ? {} : nameserver);
  for (let index = 0; index < groups; index++) await cluster.createGroup(groupName(index), options);
  return cluster;
}

const groupName = (index: number): string => `broker-${String.fromCharCode(97 + index)}`;
const FIRST_GROUP = groupName(0);

export class Cluster {
  /** Holds the nodes' files in `data/`. Tests may put their own files here. */
  readonly directory = mkdtempSync(join(tmpdir(), 'raftmq-cluster-'));
  readonly secretFile = join(this.directory, 'data', 'cluster-secret');
  readonly adminPasswordFile = join(this.directory, 'admin-password');
  /** Those of the first administrator; null if the cluster is not secured. */
  readonly credentials: ClientCredentials | null;
  /** Brokers, NameServers and witnesses, whether they are running or not. */
  readonly nodes: ClusterNode[] = [];
  readonly traffic = new Traffic();
  /** Closes the clients, stops the nodes and deletes their data. */
  readonly stop = onCleanup(() => this.#release());

  readonly #options: ClusterOptions;
  readonly #clients: (() => Promise<unknown>)[] = [];
  readonly #adminClients = new Map<string, AdminClient>();
  readonly #reservations: { close(): void }[] = [];

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.credentials = options.secure === true ? credentialsOf('admin') : null;
    mkdirSync(join(this.directory, 'data'));
    writeFileSync(this.secretFile, CLUSTER_SECRET, { mode: 0o600 });
    writeFileSync(this.adminPasswordFile, credentialsOf('admin').secretKey, { mode: 0o600 });
  }

  // Nodes

  /** The brokers of one broker group, or of all. */
  brokers(group?: string): ClusterNode[] {
    const brokers = this.nodes.filter(({ kind }) => kind === 'broker');
    return brokers.filter((node) => group === undefined || node.group === group);
  }

  /** The newest broker with this node ID. */
  node(id = 0, group = FIRST_GROUP): ClusterNode {
    const node = this.brokers(group).findLast((broker) => broker.id === id);
    assert(node !== undefined, `${group} has no replica ${id}`);
    return node;
  }

  /** The newest witness of a broker group. */
  witness(group = FIRST_GROUP): ClusterNode {
    const node = this.#witnesses.findLast((witness) => witness.group === group);
    assert(node !== undefined, `${group} has no witness`);
    return node;
  }

  get nameserver(): ClusterNode {
    const [node] = this.#nameservers;
    assert(node !== undefined, 'the cluster has no NameServer; use `nameserver: true`');
    return node;
  }

  /** The names of the broker groups. */
  get groups(): string[] {
    return [...new Set(this.brokers().map(({ group }) => group))];
  }

  /** The addresses of all brokers, as `host:port;host:port`. */
  get endpoints(): string {
    return addressesOf(this.brokers());
  }

  /** The last output of each process, for a failure message. */
  get output(): string {
    return this.nodes.map(({ name, output }) => `--- ${name}\n${output.slice(-2_000)}`).join('');
  }

  /** Creates a NameServer without starting it. Brokers that are created later register with it. */
  createNameserver(settings: Settings = {}, run: RunOptions = {}): Promise<ClusterNode> {
    const identity = { kind: 'namesrv', group: '', id: 0 } as const;
    const options = { ...this.#options, inject: {}, ...run };
    return this.#createNode(identity, options, ({ ports }) => ({ port: ports.grpc, ...settings }));
  }

  /** Creates a broker at a new address, without `peers` and without starting it. */
  createBroker(id: number, group = FIRST_GROUP, run: RunOptions = {}): Promise<ClusterNode> {
    const { dev = false, secure = false, settings } = this.#options;
    const options = { ...this.#options, ...run };
    return this.#createNode({ kind: 'broker', group, id }, options, ({ ports, dataDir }) => ({
      brokerGroup: group,
      nodeId: id,
      dataDir,
      grpcPort: ports.grpc,
      raftPort: ports.raft,
      namesrvAddr: addressesOf(this.#nameservers) || undefined,
      ...(dev
        ? { remotingPort: ports.remoting, advertisedHost: HOST, autoCreateTopic: true }
        : { segmentSizeBytes: '16MiB' }),
      ...(this.#options.processes !== true && IN_PROCESS_SETTINGS),
      ...(secure && { accessControl: 'enforce', adminPasswordFile: this.adminPasswordFile }),
      ...settings,
    }));
  }

  /** Creates a witness without starting or adding it. */
  createWitness(id = 2, group = FIRST_GROUP): Promise<ClusterNode> {
    const identity = { kind: 'witness', group, id } as const;
    const { secure = false, clusterSecret = secure } = this.#options;
    const witnessKeyFile = join(this.directory, 'data', `witness-key-${group}-${id}`);
    const name = { cluster: 'DefaultCluster', brokerGroup: group, nodeId: id };
    const { text } = WitnessKey.derive(new ClusterSecret(this.secretFile), name);
    writeFileSync(witnessKeyFile, text, { mode: 0o600 });
    return this.#createNode(identity, this.#options, ({ ports, dataDir }) => ({
      brokerGroup: group,
      nodeId: id,
      dataDir,
      raftPort: ports.raft,
      machineName: 'witness-machine',
      ...(clusterSecret && { clusterSecretFile: undefined, witnessKeyFile }),
    }));
  }

  /** Creates the replicas of a broker group without starting them. */
  async createGroup(name: string, options: GroupOptions = {}): Promise<ClusterNode[]> {
    const { pair, witness = false, settings } = options;
    const replicas = pair === undefined && !witness ? (options.replicas ?? 1) : 2;
    const nodes: ClusterNode[] = [];
    for (let id = 0; id < replicas; id++) nodes.push(await this.createBroker(id, name));
    const members = witness ? [...nodes, await this.createWitness(2, name)] : nodes;
    const { dev = false, recordTraffic = false } = this.#options;
    const membership = (id: number): Settings => {
      if (pair !== undefined) return { brokerRole: id === 0 ? pair : 'SLAVE', brokerId: id };
      if (replicas === 1 && !dev && !recordTraffic) return {};
      return { peers: members.map(({ peer }) => peer).join(';') };
    };
    for (const node of nodes)
      node.settings = { ...node.settings, ...membership(node.id), ...settings };
    return nodes;
  }

  /** Starts one more broker group, and waits until its replicas are ready. */
  async addGroup(name: string, options: GroupOptions = {}): Promise<ClusterNode[]> {
    const nodes = await this.createGroup(name, options);
    await startAll(nodes);
    return Promise.all(nodes.map((node) => node.ready()));
  }

  /** Starts the nodes that are not running, waits until all are ready, and creates `users`. */
  async start(): Promise<this> {
    await startAll([...this.#nameservers, ...this.#witnesses]);
    await startAll(this.brokers());
    await this.ready();
    if (this.credentials !== null) await this.waitForLogin('admin');
    for (const user of this.#options.users ?? []) await this.addUser(user);
    return this;
  }

  /** Waits until every node is ready and registered, and every broker group has a leader. */
  async ready(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.ready()));
    for (const group of this.groups) {
      if (this.#options.pair === undefined) await this.leader(group);
      else await this.converged(this.brokers(group));
    }
    if (this.#nameservers.length === 0 || this.groups.length === 0) return;
    const admin = this.adminAt(this.nameserver);
    await this.eventually('all brokers are registered', async () => {
      const groups = (await admin.brokerGroups.list({ bestEffort: true })).filter(
        ({ leaderId }) => leaderId >= 0,
      );
      const registered = groups.flatMap(({ replicas }) => replicas);
      return registered.filter(({ grpcAddress }) => grpcAddress).length >= this.brokers().length;
    });
  }

  /** Waits until a running replica leads its broker group, and returns it. */
  leader(group = FIRST_GROUP): Promise<ClusterNode> {
    return this.eventually(`${group} has a leader`, async () => {
      const running = this.brokers(group).filter(({ isRunning }) => isRunning);
      if (running.every(({ isInProcess }) => isInProcess))
        return running.find(({ broker }) => broker.role.writable);
      const { leader, replicas } = await this.raftStatus(running, false);
      // Replicas that have not elected another leader still name one that has restarted.
      const leads = replicas.some(({ id, role }) => id === leader && role === 'leader');
      return leads && running.findLast(({ id }) => id === leader);
    });
  }

  /** A running replica that is not the leader. */
  async follower(group = FIRST_GROUP): Promise<ClusterNode> {
    const leader = await this.leader(group);
    const follower = this.brokers(group).find((node) => node !== leader && node.isRunning);
    assert(follower !== undefined, `${group} has no running follower`);
    return follower;
  }

  /** The Raft status of one broker group, requested through these replicas of it. */
  async raftStatus(nodes = this.brokers(FIRST_GROUP), digest = true): Promise<RaftGroupStatus> {
    // A new client has no reconnection backoff from earlier failures.
    const admin = new AdminClient({ ...this.clientOptions, endpoints: addressesOf(nodes) });
    const groups = await admin.cluster.raftStatus({ digest }).finally(() => admin.close());
    return groups.find(({ group }) => group === nodes[0]!.group)!;
  }

  /**
   * Waits until a broker group consists of exactly these replicas, and all have the same state.
   * @returns the leader
   */
  converged(nodes = this.brokers(FIRST_GROUP)): Promise<ClusterNode> {
    const ids = nodes.map(({ id }) => id).sort((a, b) => a - b);
    return this.eventually(`replicas ${ids.join(', ')} have the same state`, async () => {
      const { leader, replicas } = await this.raftStatus(nodes);
      const areEqual =
        replicas.map(({ id }) => id).join() === ids.join() &&
        replicas.every(
          (one) => one.up && (one.refusal ?? one.recovery ?? one.learner) === undefined,
        ) &&
        new Set(replicas.map(({ appliedIndex, digest }) => `${appliedIndex} ${digest}`)).size === 1;
      if (!areEqual) throw new Error(JSON.stringify(replicas));
      return nodes.find(({ id }) => id === leader);
    });
  }

  /** The sum of the samples that match, over these nodes. Throws if no sample matches. */
  async metricSum(pattern: RegExp, nodes = this.brokers()): Promise<number> {
    const pages = await Promise.all(nodes.map((node) => node.get('/metrics')));
    const samples = pages
      .flatMap(({ body }) => body.split('\n'))
      .filter((line) => !line.startsWith('#') && pattern.test(line));
    if (samples.length === 0) throw new Error(`no metric matches ${pattern}`);
    return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  /** Like `waitFor`, but `read` may throw. A timeout reports the last error and the nodes' output. */
  async eventually<T>(
    what: string,
    read: () => Promise<T | undefined | false> | T | undefined | false,
  ): Promise<T> {
    let cause: unknown;
    const attempt = async (): Promise<T | undefined | false> => read();
    try {
      return await waitFor(() => attempt().catch((error: unknown) => void (cause = error)));
    } catch {
      throw new Error(`timed out waiting until ${what}\n${this.output}`, { cause });
    }
  }

  // Clients. Each is closed with the test that created it, or with the cluster if that is earlier.

  /** The endpoints and credentials for a client of `@raftmq/client`. */
  get clientOptions(): { endpoints: string; credentials?: ClientCredentials } {
    return { endpoints: this.endpoints, ...this.#clientDefaults };
  }

  /** The shared admin client. It stays open as long as the cluster. */
  get admin(): AdminClient {
    return this.#cachedAdmin({ endpoints: this.endpoints });
  }

  /** The shared admin client that knows only one broker or NameServer. */
  adminAt({ kind, grpc }: ClusterNode): AdminClient {
    return this.#cachedAdmin(kind === 'broker' ? { endpoints: grpc } : { namesrv: grpc });
  }

  /** The shared admin client of a user. */
  as(user: string, endpoints = this.endpoints): AdminClient {
    return this.#cachedAdmin({ endpoints, credentials: credentialsOf(user) });
  }

  /** A started producer. */
  producer(options: OwnOptions<ProducerOptions> = {}): Promise<Producer> {
    return this.#started(new Producer({ ...this.clientOptions, ...options }));
  }

  /** A started simple consumer. */
  simpleConsumer(options: OwnOptions<SimpleConsumerOptions>): Promise<SimpleConsumer> {
    return this.#started(new SimpleConsumer({ ...this.clientOptions, ...options }));
  }

  /** A started push consumer. */
  pushConsumer(options: OwnOptions<PushConsumerOptions>): Promise<PushConsumer> {
    return this.#started(new PushConsumer({ ...this.clientOptions, ...options }));
  }

  /** A started pull consumer. */
  pullConsumer(options: OwnOptions<PullConsumerOptions>): Promise<PullConsumer> {
    return this.#started(new PullConsumer({ ...this.clientOptions, ...options }));
  }

  /** One remoting connection. With null credentials, its requests are not signed. */
  remoting(node = this.node(), credentials = this.credentials): TestRemotingClient {
    return this.#own(new TestRemotingClient(node.grpc, credentials ?? undefined));
  }

  /** One connection for raw gRPC calls. With null credentials, they are not signed. */
  grpc(node = this.node(), credentials = this.credentials, clientId?: string): GrpcCaller {
    return this.#own(new GrpcCaller(node.grpc, credentials, clientId));
  }

  /** The environment that points `raftmq` to this cluster, as a user or the administrator. */
  variables(user = this.credentials?.accessKey): Variables {
    const endpoints = { RAFTMQ_ENDPOINTS: this.endpoints };
    if (user === undefined) return endpoints;
    return { ...endpoints, RAFTMQ_USER: user, RAFTMQ_PASSWORD: credentialsOf(user).secretKey };
  }

  /** Runs a `raftmq` command in this process. A string is split at spaces. */
  cli(command: string | readonly string[], user?: string): Promise<CommandResult> {
    const args = typeof command === 'string' ? command.split(' ') : command;
    return raftmqInProcess(args, this.variables(user));
  }

  /** Like {@link cli}, but returns one string: the exit code, a space, and all output. */
  async transcript(command: string | readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.cli(command);
    return `${code} ${stdout}${stderr}`;
  }

  /** Runs a `raftmq` command that must succeed, and returns its standard output. */
  async run(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.cli(args);
    if (code !== 0) throw new Error(`raftmq ${args.join(' ')} failed: ${stderr}${stdout}`);
    return stdout;
  }

  /**
   * Runs a `raftmq` command that does not end by itself, such as `demo`, as a child process.
   * @returns its process ID
   */
  spawn(args: readonly string[], variables = this.variables()): number {
    const name = args[0]!;
    const plan = { name, args, logFile: this.#logFile(name) };
    const { launcher = RAFTMQ } = this.#options;
    const child = new NodeProcess(plan, launcher, { ...process.env, ...variables }, () => null);
    child.start();
    this.#own({ close: () => child.stop(0) });
    return child.pid;
  }

  /** Runs `raftmq console` as a child process. Its URL has no final slash. */
  async spawnConsole(): Promise<{ url: string; pid: number }> {
    const { grpc: port } = this.#own(await reservePorts());
    const flags = [`--host=${HOST}`, `--port=${port}`, `--namesrv=${this.nameserver.grpc}`];
    const pid = this.spawn(['console', ...flags], {});
    const url = `http://${HOST}:${port}`;
    await this.eventually('the console serves', async () => (await fetch(`${url}/healthz`)).ok);
    return { url, pid };
  }

  /** Creates a readable and writable topic, with `queues` queues on each broker group. */
  async createTopic(name: string, type: TopicInfo['type'] = 'NORMAL', queues = 1): Promise<void> {
    await this.admin.topics.create({ name, type, queues, permission: READ_WRITE });
  }

  async addUser(user: Omit<NewUser, 'password'>): Promise<ClientCredentials> {
    const credentials = credentialsOf(user.name);
    await this.admin.access.createUser({ ...user, password: credentials.secretKey });
    return credentials;
  }

  /** Waits until these brokers accept the credentials of a user. */
  async waitForLogin(user: string, nodes = this.brokers()): Promise<void> {
    for (const { grpc, name } of nodes) {
      const hasUsers = async () => (await this.as(user, grpc).access.whoAmI()).hasUsers;
      await this.eventually(`${user} can log in at ${name}`, hasUsers);
    }
  }

  get #clientDefaults(): { credentials?: ClientCredentials; requestTimeoutMs?: number } {
    const { credentials } = this;
    return {
      ...(credentials !== null && { credentials }),
      ...(this.#options.processes !== true && IN_PROCESS_CLIENT),
    };
  }

  get #nameservers(): ClusterNode[] {
    return this.nodes.filter(({ kind }) => kind === 'namesrv');
  }

  get #witnesses(): ClusterNode[] {
    return this.nodes.filter(({ kind }) => kind === 'witness');
  }

  async #createNode(
    identity: Pick<ClusterNode, 'kind' | 'group' | 'id'>,
    options: ClusterOptions,
    settingsOf: (node: Pick<ClusterNode, 'ports' | 'dataDir'>) => Settings,
  ): Promise<ClusterNode> {
    const { kind, group, id } = identity;
    const { dev = false, secure = false, clusterSecret = secure, recordTraffic = false } = options;
    const reserved = await reservePorts();
    this.#reservations.push(reserved);
    const { host, ports } = options.address ?? { host: HOST, ports: reserved };
    const addressOf = async (
      portKind: 'broker' | 'namesrv' | 'raft',
      port: number,
    ): Promise<string> => (recordTraffic ? this.traffic.relay(portKind, port) : `${host}:${port}`);
    const grpc = kind === 'witness' ? '' : await addressOf(kind, ports.grpc);
    const raft = await addressOf('raft', ports.raft);
    const remoting = dev && kind === 'broker' ? `${host}:${ports.remoting}` : grpc;
    let name = kind === 'namesrv' ? kind : `${group}-${id}`;
    if (this.nodes.some((node) => node.name === name)) name += `.${this.nodes.length}`;
    const dataDir = join(this.directory, 'data', name);
    const logFile = this.#logFile(name);
    const settings = {
      host,
      metricsPort: ports.metrics,
      ...(clusterSecret && { clusterSecretFile: this.secretFile }),
      ...settingsOf({ ports, dataDir }),
    };
    const place = { name, host, ports, grpc, remoting, raft, dataDir, logFile };
    const node = new ClusterNode({ ...identity, ...place }, settings, options);
    this.nodes.push(node);
    return node;
  }

  #logFile(name: string): string {
    return join(this.directory, 'data', 'logs', `${name}.log`);
  }

  #cachedAdmin(given: AdminClientOptions): AdminClient {
    const options = { ...this.#clientDefaults, ...given };
    const key = JSON.stringify(options);
    if (!this.#adminClients.has(key)) this.#adminClients.set(key, new AdminClient(options));
    return this.#adminClients.get(key)!;
  }

  #own<T extends { close(): unknown }>(client: T): T {
    this.#clients.push(onCleanup(() => client.close()));
    return client;
  }

  async #started<T extends { start(): Promise<void>; close(): unknown }>(client: T): Promise<T> {
    await this.#own(client).start();
    return client;
  }

  async #release(): Promise<void> {
    try {
      await releaseAll(this.#clients);
    } finally {
      for (const admin of this.#adminClients.values()) admin.close();
      for (const nodes of [this.brokers(), this.#nameservers, this.#witnesses])
        await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
      for (const listener of [this.traffic, ...this.#reservations]) listener.close();
      rmSync(this.directory, { recursive: true, force: true });
    }
  }
}

/** The client addresses of these nodes, as `host:port;host:port`. */
export function addressesOf(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ grpc }) => grpc).join(';');
}

/** Waits for every start before it reports a failure, so that cleanup finds all running nodes. */
async function startAll(nodes: readonly ClusterNode[]): Promise<void> {
  const starts = nodes.filter(({ isRunning }) => !isRunning).map((node) => node.start());
  await Promise.allSettled(starts);
  await Promise.all(starts);
}

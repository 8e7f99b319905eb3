/*
 * One simulated migration: two operators run random commands of `raftmq migrate` with random options,
 * while commands, NameServers and the brokers of both clusters crash. The commands are the real ones.
 */
import { MqError } from '@raftmq/base';
import { liveMigration as live } from '@raftmq/cli';
import { MIGRATION_ORDERS, WRITABLE } from '@raftmq/protocol';
import { type SimProcess } from '@raftmq/simulator';
import { Checker } from './checker.js';
import { type Broker, type Server } from './servers.js';
import { newProcess, REGISTER_INTERVAL_MS, ROUTE_INTERVAL_MS, Site, TOPICS } from './site.js';

const RUN_MS = 240_000;
const COMMAND_MS_MAX = 100_000;
const QUIET_MS = 4 * ROUTE_INTERVAL_MS;
const DRAIN = { drainedStores: [], routeIntervalMs: ROUTE_INTERVAL_MS, quietMs: QUIET_MS };
const WRITES = /^(put|end|UPDATE_(AND_CREATE_TOPIC|BROKER_CONFIG)|REGISTER_TOPIC_IN_NAMESRV)$/;

/** How often each outcome of interest has occurred. */
export type Counts = Record<string, number>;

interface Command {
  readonly name: string;
  readonly process: SimProcess;
  readonly run: InstanceType<typeof live.Run>;
  /** Why each old broker was needed when it last reported its state to this command. */
  readonly needs: Map<string, string | null>;
}

interface Options {
  readonly from?: readonly string[];
  readonly except?: readonly string[];
  readonly accept?: readonly string[];
}

/** @throws Violation */
export async function runSeed(
  seed: number,
  counts: Counts,
  trace: ((line: string) => void) | null,
): Promise<void> {
  await new Operators(new Site(seed, trace), counts).run();
}

class Operators {
  readonly #site: Site;
  readonly #checker: Checker;
  readonly #counts: Counts;
  readonly #commands: Command[] = [];
  /** The commands that have changed something under a lease, in the order of their first change. */
  readonly #writers: Command[] = [];
  readonly #hasFaults: boolean;
  #isEnding = false;

  constructor(site: Site, counts: Counts) {
    this.#site = site;
    this.#checker = new Checker(site);
    this.#counts = counts;
    this.#hasFaults = site.random.withProbability(0.75);
  }

  async run(): Promise<void> {
    const { world, random } = this.#site;
    let isDone = false;
    const fail = (error: unknown): void => world.report('error', (error as Error).stack!);
    for (const node of this.#hasFaults ? [1, 2] : [1]) this.#operate(node).catch(fail);
    if (this.#hasFaults) this.#site.every(random.integer(8_000, 60_000), () => this.#crashServer());
    this.#sleep(RUN_MS)
      .then(() => this.#goBack())
      .then(() => (isDone = true), fail);
    await world.run(() => isDone);
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#site.world.schedule(ms, null, 'timer', resolve));
  }

  #count(event: string): void {
    this.#counts[event] = (this.#counts[event] ?? 0) + 1;
  }

  #crashServer(
    server: Server = this.#site.random.pick([...this.#site.nameservers, ...this.#site.brokers]),
  ): void {
    const { random, fresh, world } = this.#site;
    if (this.#isEnding || !server.isUp) return;
    this.#site.setUp(server, false);
    if (server === fresh) this.#checker.interruptedAtMs = world.nowMs;
    const downMs = random.pick([300, 3_000, 15_000, 40_000]) * (0.5 + random.next());
    void this.#sleep(downMs).then(() => this.#isEnding || this.#site.setUp(server, true));
  }

  async #operate(node: number): Promise<void> {
    const { random } = this.#site;
    for (
      await this.#sleep(ROUTE_INTERVAL_MS);
      !this.#isEnding;
      await this.#sleep(random.integer(0, node === 1 ? 3_000 : 50_000))
    )
      await this.#randomCommand(node);
  }

  /** Mostly goes forward, so that many runs reach the end of a migration. */
  #randomCommand(node: number): Promise<unknown> {
    const { random, fresh, nameservers, old, consumers, producers, world } = this.#site;
    const some = <T>(probability: number, items: readonly T[]): T[] =>
      random.withProbability(probability) ? [random.pick(items)] : [];
    const addresses = nameservers.map(({ address }) => address);
    const options = {
      except: some(0.12, [
        ...TOPICS.map((one) => `topic:${one}`),
        ...consumers.map(({ group }) => `group:${group}`),
        ...old.map(({ name }) => `broker:${name}`),
      ]),
      accept: some(0.1, [...[...consumers, ...producers].map(({ group }) => `client:${group}`)]),
    };
    const request = {
      topics: random.withProbability(0.6) ? null : [random.pick(TOPICS)],
      order: random.pick([null, null, ...MIGRATION_ORDERS]),
      routeIntervalMs: ROUTE_INTERVAL_MS,
    };
    const isSwitched = TOPICS.every((topic) => fresh.records.get(topic)?.phase === 'switched');
    const forward = fresh.migration === null ? 'join' : isSwitched ? 'finish' : 'switch';
    const name = random.withProbability(0.55)
      ? forward
      : random.pick([
          'join',
          'switch',
          'rollback',
          'rollback',
          'leave',
          'finish',
          'status',
          'status',
          'restore',
        ]);
    const from =
      name === 'join' ? (random.withProbability(0.8) ? addresses : [random.pick(addresses)]) : [];
    const described = `${name} ${JSON.stringify({ ...options, ...request, from })}`;
    const startMs = world.nowMs;
    return this.#execute(node, described, { ...options, from }, async (command) => {
      const { run } = command;
      switch (name) {
        case 'join':
          return live.join(run);
        case 'switch':
          return this.#switch(command, request);
        case 'rollback':
          return live.rollBack(run, request, null);
        case 'leave':
          return live.rollBack(run, { ...request, topics: null }, DRAIN);
        case 'finish':
          return this.#finish(command);
        case 'restore':
          return live.restore(run, {
            nameservers: [random.pick(addresses)],
            cluster: '',
            except: [],
          });
        default: {
          const { problems } = await live.status(run.clusters);
          if (!this.#checker.isBrokenSince(startMs)) return problems;
          this.#count('status of a broken route');
          if (problems.length === 0)
            world.violate('status', 'a topic has no writable queue, and status has no problem');
          return problems;
        }
      }
    });
  }

  async #switch(
    { run }: Command,
    request: Parameters<typeof live.switchTopics>[1],
  ): Promise<unknown> {
    const { fresh, producers, consumers, world } = this.#site;
    const unswitched = TOPICS.filter(
      (topic) => (fresh.records.get(topic)?.phase ?? 'rolled-back') === 'rolled-back',
    );
    const result = await live.switchTopics(run, request);
    for (const topic of this.#hasFaults
      ? []
      : result.topics.filter((one) => unswitched.includes(one))) {
      const isExcused = (group: string): boolean =>
        ['client', 'group'].some((kind) => fresh.migration!.except.includes(`${kind}:${group}`));
      const own = producers.filter((one) => one.topic === topic);
      const cutOff = [...own, ...consumers].find(
        ({ kind, group, ...one }) =>
          one.topic === topic &&
          (kind === 'refused'
            ? own.length === 1
            : ['fenced', 'assigned'].includes(kind) && !isExcused(group)),
      );
      if (cutOff !== undefined && !result.undone.includes(topic))
        world.violate('verified', `the switch has cut off ${cutOff.group}`);
      const isHealthy = [...own, ...consumers].every(
        (one) => one.topic !== topic || ['steady', 'rare', 'push', 'orderly'].includes(one.kind),
      );
      if (isHealthy && result.problems.some((one) => one.includes(topic)))
        world.violate('verified', `a healthy switch has failed: ${result.problems.join()}`);
    }
    if (result.undone.length > 0) this.#count('switch undone');
    return result;
  }

  async #finish({ run, needs }: Command): Promise<unknown> {
    const { old, world, random } = this.#site;
    const result = await live.finish(run, DRAIN);
    for (const broker of old.filter(({ name }) => result.canStop.includes(name))) {
      const need = needs.get(broker.name);
      if (need !== null)
        world.violate('safe', `finish lets ${broker.name} stop, which had ${need}`);
      this.#count('can stop');
      if (this.#hasFaults && random.withProbability(0.3)) this.#crashServer(broker);
    }
    return result;
  }

  /** @returns the result; null if the command has failed or was killed */
  async #execute<T>(
    node: number,
    name: string,
    options: Options,
    work: (command: Command) => Promise<T>,
  ): Promise<T | null> {
    const { world, random, fresh } = this.#site;
    const hasFaults = this.#hasFaults && !this.#isEnding;
    const process = newProcess(node);
    const clock = this.#site.clockOf(process);
    let kill = (): void => undefined;
    const killed = new Promise<null>((resolve) => {
      kill = () => {
        if (!process.alive) return;
        world.note(node, 'the command is killed');
        process.alive = false;
        this.#checker.interruptedAtMs = world.nowMs;
        resolve(null);
      };
    });
    let writesLeft = hasFaults && random.withProbability(0.4) ? random.integer(1, 12) : Infinity;
    const onRequest = (server: Server, request: string, details: unknown = ''): void => {
      if (request === 'GET_BROKER_RUNTIME_INFO' && server !== fresh)
        command.needs.set(
          (server as Broker).name,
          this.#checker.needOf(server as Broker, QUIET_MS),
        );
      if (!WRITES.test(request)) return;
      world.note(
        node,
        `${request} at ${server.address} ${JSON.stringify((details as { fields?: object }).fields ?? '')}`,
      );
      if (request === 'end') this.#checkLeave();
      if (!name.startsWith('restore') && (server !== fresh || request === 'put'))
        this.#checkTurn(command);
      if (--writesLeft !== 0) return;
      const fault = random.integer(0, 3);
      if (fault < 2) return kill();
      if (fault === 2) {
        void this.#sleep(0).then(() => this.#crashServer());
        return;
      }
      process.pausedUntilMs = world.nowMs + random.integer(5_000, 40_000);
      this.#checker.interruptedAtMs = world.nowMs;
      this.#count('frozen command');
    };
    const transport = this.#site.transportOf(process, onRequest);
    const admin = fresh.admin((method, handle) =>
      this.#site.call(process, fresh, () => {
        onRequest(fresh, method);
        const result = handle();
        if (method === 'put')
          world.note(node, JSON.stringify([fresh.migration, ...fresh.records.values()]));
        return result;
      }),
    );
    const sleep = (ms: number): Promise<void> =>
      new Promise((resolve) => clock.setTimer(ms, resolve));
    const clusters = new live.Clusters(
      { admin, newClient: transport, oldClient: transport, plainClient: transport, clock, sleep },
      {
        nameservers: options.from ?? [],
        except: options.except ?? [],
        accept: options.accept ?? [],
      },
    );
    const thinksMs = this.#isEnding ? 0 : random.pick([0, 0, 2_000, 25_000]);
    const operator = {
      description: `command ${this.#commands.length}`,
      ask: thinksMs === 0 ? null : () => sleep(thinksMs),
      note: (line: string) => world.note(node, `  ${line}`),
    };
    const command: Command = {
      name,
      process,
      run: new live.Run(clusters, operator),
      needs: new Map(),
    };
    this.#commands.push(command);
    world.note(node, `> ${name}`);
    void this.#sleep(
      hasFaults && random.withProbability(0.2) ? random.integer(0, 20_000) : COMMAND_MS_MAX,
    ).then(kill);
    const ended = work(command).then(
      (result) => (world.note(node, `= ${JSON.stringify(result ?? null).slice(0, 400)}`), result),
      (error: unknown) => {
        if (!(error instanceof MqError)) throw error;
        world.note(node, `! ${error.message}`);
        this.#checker.interruptedAtMs = world.nowMs;
        for (const event of [
          'another command is running',
          'has taken over',
          'has changed since the question',
        ])
          if (error.message.includes(event)) this.#count(event);
        return null;
      },
    );
    return Promise.race([ended, killed]).finally(() => (process.alive = false));
  }

  #checkTurn(command: Command): void {
    if (!this.#writers.includes(command)) this.#writers.push(command);
    if (this.#writers.at(-1) !== command)
      this.#site.world.report(
        'lease',
        `${command.name} has changed something after ${this.#writers.at(-1)!.name}`,
      );
  }

  #checkLeave(): void {
    const { fresh, world, clock } = this.#site;
    const need = this.#checker.needOf(fresh, 0);
    if (need !== null) world.report('safe', `RaftMQ leaves, and has ${need}`);
    this.#checker.leftAtMs = clock.wallMs();
    this.#count('left');
  }

  /** Whatever has happened, one command gives the sends back: with one NameServer, or without RaftMQ. */
  async #goBack(): Promise<void> {
    const site = this.#site;
    const { random, fresh, nameservers, world, old } = site;
    this.#isEnding = true;
    for (const { process } of this.#commands) process.alive = false;
    this.#checker.interruptedAtMs = world.nowMs;
    const kept = random.pick(nameservers);
    const hasRaftMq = fresh.migration !== null && random.withProbability(0.6);
    for (const server of [...nameservers, ...old])
      site.setUp(server, server === kept || !nameservers.some((one) => one === server));
    site.setUp(fresh, hasRaftMq);
    await this.#sleep(REGISTER_INTERVAL_MS + 1_000);
    const except = hasRaftMq ? fresh.migration!.except : [];
    const request = { topics: null, order: 'none', routeIntervalMs: ROUTE_INTERVAL_MS } as const;
    const result = await this.#execute<{ problems: readonly string[] }>(
      3,
      hasRaftMq ? 'rollback at the end' : 'restore at the end',
      {},
      ({ run }) =>
        hasRaftMq
          ? live.rollBack(run, request, null)
          : live.restore(run, { nameservers: [kept.address], cluster: '', except: [] }),
    );
    if (result?.problems.length !== 0) world.violate('way back', 'the last command has failed');
    for (const topic of TOPICS.filter((one) => !except.includes(`topic:${one}`)))
      if (!old.some(({ name }) => ((kept.route(topic).get(name) ?? 0) & WRITABLE) !== 0))
        world.violate('way back', `no old broker takes the sends of ${topic}`);
    this.#count(hasRaftMq ? 'rolled back at the end' : 'restored at the end');
  }
}

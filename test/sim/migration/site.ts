/* Both clusters of a simulated migration, the network between them, and their applications. */
import { createPrng, MqError, type Prng } from '@raftmq/base';
import { READ_WRITE, READABLE, WRITABLE } from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { SimClock, type SimProcess, World } from '@raftmq/simulator';
import { NewCluster } from './new-cluster.js';
import {
  type Broker,
  type Client,
  Nameserver,
  OldBroker,
  QUEUES,
  requestName,
  type Route,
  type Server,
} from './servers.js';

export const ROUTE_INTERVAL_MS = 3_000;
/** The shortest `registerNameServerPeriod`. */
export const REGISTER_INTERVAL_MS = 10_000;
export const TOPICS = ['orders', 'payments'];
const TICK_MS = 500;

/**
 * - `pinned` has stored its list of queues.
 * - `fenced` cannot reach RaftMQ.
 * - `refused` reaches RaftMQ, which stores none of its messages.
 */
type ProducerKind = 'steady' | 'rare' | 'delayed' | 'pinned' | 'fenced' | 'refused';
/** `assigned` has stored its list of queues. `stopped` starts late, if at all. */
type ConsumerKind = 'push' | 'orderly' | 'assigned' | 'stopped';

export interface Application<Kind> extends Client {
  readonly kind: Kind;
  readonly topic: string;
  route: Route;
}

export class Site {
  readonly world: World;
  readonly random: Prng;
  readonly clock: SimClock;
  readonly nameservers: readonly Nameserver[];
  readonly old: readonly OldBroker[];
  readonly fresh: NewCluster;
  readonly producers: Application<ProducerKind>[] = [];
  readonly consumers: Application<ConsumerKind>[] = [];

  constructor(seed: number, trace: ((line: string) => void) | null) {
    this.world = new World(trace);
    const random = (this.random = createPrng(seed));
    const process = newProcess(0);
    const clock = (this.clock = this.clockOf(process));
    const release = random.pick(['4.9.7', '5.5.1'] as const);
    const numbers = (): number[] => [1, 2].slice(0, random.integer(1, 2));
    this.nameservers = numbers().map((n) => new Nameserver(`10.0.1.${n}:9876`, release));
    this.old = numbers().map(
      (n) =>
        new OldBroker(
          `broker-${n}`,
          `10.0.1.${n}:10911`,
          () => clock.wallMs(),
          release,
          this.nameservers,
        ),
    );
    this.fresh = new NewCluster(clock, this.transportOf(process), this.nameservers);
    for (const topic of TOPICS) this.#create(topic);
    for (const broker of this.old) {
      broker.register();
      this.every(REGISTER_INTERVAL_MS, () => broker.register());
    }
    this.every(TICK_MS, () => {
      for (const broker of this.brokers) if (broker.isUp) broker.deliverDue();
    });
  }

  get brokers(): Broker[] {
    return [...this.old, this.fresh];
  }

  clockOf(process: SimProcess): SimClock {
    return new SimClock(
      this.world,
      process,
      { rate: 1, wallOffsetMs: 0 },
      this.random.integer(0, 1e6),
    );
  }

  /** Runs work at an interval, from a random time on. */
  every(intervalMs: number, work: () => void): void {
    const run = (): void => {
      work();
      this.world.schedule(intervalMs, null, 'timer', run);
    };
    this.world.schedule(this.random.integer(0, intervalMs), null, 'timer', run);
  }

  /** Starts or stops a server. One that stops loses its connections, and a NameServer all that it knows. */
  setUp(server: Server & { name?: string }, isUp: boolean): void {
    if (server.isUp === isUp) return;
    this.world.note(null, `${server.name ?? server.address} ${isUp ? 'starts' : 'stops'}`);
    Object.assign(server, { isUp, changedAtMs: this.world.nowMs });
    if (server instanceof Nameserver) return server.remove();
    (server as Broker).clients.clear();
    if (server === this.fresh) {
      this.fresh.pulls.clear();
      this.fresh.follow();
    } else if (isUp) (server as OldBroker).register();
    else for (const one of this.nameservers) one.remove(server.name);
  }

  /** Carries a request to a server, and its response back. Either is lost if the server is down then. */
  call<T>(process: SimProcess, server: Server | undefined, work: () => T): Promise<T> {
    const after = (target: SimProcess | null, run: () => void): unknown =>
      this.world.schedule(1 + 10 * this.random.next() ** 2, target, 'timer', run);
    const down = (): MqError =>
      new MqError('HA_NOT_AVAILABLE', `${server?.address} does not respond`);
    return new Promise((resolve, reject) =>
      after(null, () => {
        try {
          if (server?.isUp !== true) throw down();
          const result = work();
          after(process, () => (server.isUp ? resolve(result) : reject(down())));
        } catch (error) {
          if (!(error instanceof MqError)) throw error;
          after(process, () => reject(error));
        }
      }),
    );
  }

  /** @param onRequest sees each request just before its server does */
  transportOf(
    process: SimProcess,
    onRequest?: (server: Server, name: string, request: FrameContent) => void,
  ) {
    const invoke = (
      address: string,
      request: FrameContent,
      _timeoutMs: number,
      isOpen = (): boolean => true,
    ): Promise<Frame> => {
      const server = [...this.nameservers, ...this.brokers].find((one) => one.address === address);
      return this.call(process, server, () => {
        if (!isOpen()) throw new MqError('HA_NOT_AVAILABLE', 'the client is closed');
        const name = requestName(request);
        onRequest?.(server!, name, request);
        const response = server!.handle(name, request.fields ?? {}, String(request.body ?? ''));
        return { remark: '', fields: {}, body: Buffer.alloc(0), ...response } as Frame;
      });
    };
    return { invoke };
  }

  #create(topic: string): void {
    const { random } = this;
    const owners = this.old.filter((_, i) => i === 0 || random.withProbability(0.8));
    for (const broker of owners) broker.topics.set(topic, READ_WRITE);
    const route = new Map(owners.map(({ name }) => [name, READ_WRITE]));
    const unusual = <Kind>(kinds: Kind[]): Kind[] =>
      random.withProbability(0.35) ? [random.pick(kinds)] : [];
    const open = <Kind>(kind: Kind, subscriptions: string[] | null): Application<Kind> => {
      const address = `10.0.2.${this.producers.length + this.consumers.length + 1}:4000`;
      const group = `${topic}-${String(kind)}`;
      return { id: `${address}@${group}`, address, group, kind, topic, subscriptions, route };
    };
    const first = random.pick<ProducerKind>([
      'steady',
      'steady',
      'steady',
      'steady',
      'rare',
      'refused',
    ]);
    for (const kind of [
      first,
      ...unusual<ProducerKind>(['delayed', 'delayed', 'pinned', 'fenced']),
    ])
      this.#produce(open(kind, null));
    for (const kind of [
      random.pick<ConsumerKind>(['push', 'orderly']),
      ...unusual<ConsumerKind>(['assigned', 'stopped', 'stopped']),
    ]) {
      const consumer = open(kind, kind === 'assigned' ? [] : [topic]);
      for (const broker of this.old) broker.groups.add(consumer.group);
      for (const broker of owners)
        broker.offsets.set(`${topic}@${consumer.group}`, Array<number>(QUEUES).fill(0));
      this.#consume(consumer);
    }
    // The topic once had one more queue, which its consumers had not drained.
    if (random.withProbability(0.05)) owners[0]!.store(topic, QUEUES, { bornHost: '10.0.2.99:1' });
  }

  /** A client keeps its route if a NameServer has none, and sends a heartbeat to every broker in it. */
  #refresh(client: Application<ProducerKind | ConsumerKind>, nameserver: Nameserver): void {
    const route = (nameserver.isUp ? nameserver : this.nameservers.find(({ isUp }) => isUp))?.route(
      client.topic,
    );
    if (route?.size && client.kind !== 'assigned') client.route = new Map(route);
    for (const broker of this.#reached(client, 0)) broker.clients.add(client);
  }

  #reached({ route, kind }: Application<ProducerKind | ConsumerKind>, bit: number): Broker[] {
    return this.brokers.filter(
      (one) =>
        one.isUp &&
        ((route.get(one.name) ?? ~READ_WRITE) & bit) === bit &&
        route.has(one.name) &&
        (kind !== 'fenced' || one !== this.fresh),
    );
  }

  #produce(producer: Application<ProducerKind>): void {
    const { random } = this;
    const { kind, topic, address: bornHost } = producer;
    const first = { ...producer };
    const nameserver = random.pick(this.nameservers);
    this.producers.push(producer);
    this.every(ROUTE_INTERVAL_MS, () => this.#refresh(producer, nameserver));
    this.every({ rare: 20_000, delayed: 9_000, pinned: 7_000 }[kind as string] ?? TICK_MS, () => {
      if (this.#reached(producer, WRITABLE).length === 0) this.#refresh(producer, nameserver);
      const brokers = this.#reached(kind === 'pinned' ? first : producer, WRITABLE);
      const broker = brokers.length === 0 ? undefined : random.pick(brokers);
      if (broker === undefined || (kind === 'refused' && broker === this.fresh)) return;
      if (kind === 'delayed') broker.delay(topic, random.integer(0, 2), bornHost);
      else broker.store(topic, random.integer(0, QUEUES - 1), { bornHost });
    });
  }

  #consume(consumer: Application<ConsumerKind>): void {
    const { kind, topic, group, id } = consumer;
    const nameserver = this.random.pick(this.nameservers);
    const startMs = kind === 'stopped' ? this.random.integer(0, 400_000) : 0;
    this.consumers.push(consumer);
    this.every(
      ROUTE_INTERVAL_MS,
      () => this.world.nowMs >= startMs && this.#refresh(consumer, nameserver),
    );
    this.every(TICK_MS, () => {
      for (const broker of this.world.nowMs >= startMs ? this.#reached(consumer, READABLE) : []) {
        if (broker === this.fresh)
          this.fresh.pulls.set(`${topic} ${group} ${id}`, this.clock.wallMs());
        const isHeld =
          broker === this.fresh && this.fresh.records.get(topic)?.heldGroups.includes(group);
        if (isHeld === true || ((broker.topics.get(topic) ?? 0) & READABLE) === 0) continue;
        broker.offsets.set(
          `${topic}@${group}`,
          Array.from({ length: QUEUES }, (_, queueId) => broker.queue(topic, queueId).length),
        );
      }
    });
  }
}

export function newProcess(node: number): SimProcess {
  return { node, alive: true, pausedUntilMs: 0 };
}

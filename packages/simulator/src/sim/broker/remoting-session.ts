import { Cancellation, type Prng } from '@raftmq/base';
import { isGroupTopic, requestCode, SUCCESS } from '@raftmq/protocol';
import {
  decodeFrame,
  encodeFrame,
  frameFlag,
  type Frame,
  type FrameContent,
  type RemotingConnection,
} from '@raftmq/rpc';
import { type SimProcess } from '../event-heap.js';
import { type BrokerNode } from './client-network.js';
import { type ClientTools } from './clients.js';

/** What a producer or consumer contributes to its session. */
export interface SessionOwner {
  readonly topics: readonly string[];
  /** The `producerDataSet` or `consumerDataSet` of a heartbeat. */
  readonly heartbeat: object;
  /** The body of the response to GET_CONSUMER_RUNNING_INFO. */
  readonly runningInfo?: object;
  /** Handles a request from a broker. */
  onRequest(request: Frame, from: BrokerNode): void;
}

interface RequestOptions {
  /** Default: the master of the route. */
  readonly node?: BrokerNode;
  /** The long polling time, on top of the client's timeout. */
  readonly waitMs?: number;
  /** Sets the one-way flag. Ignore the result: a real broker does not send the response. */
  readonly oneWay?: true;
  /** Called when the broker responds, even if the client never sees the response. */
  readonly check?: (response: Frame) => void;
}

/** One TCP connection. Frames arrive in order, until the connection breaks. */
interface Connection {
  readonly node: BrokerNode;
  readonly simProcess: SimProcess;
  readonly closed: Cancellation;
  readonly serverSide: RemotingConnection;
  readonly pending: Set<(response: Frame | null) => void>;
  /** When the last frame arrives at the broker, and at the client. */
  readonly arrivesAtMs: { broker: number; client: number };
}

/** The fraction of lost responses in which the whole connection breaks. */
const BREAK_FRACTION = 0.05;

/**
 * One run of a remoting client process, like the Java client's `MQClientInstance`: connections,
 * routes and heartbeats. After {@link close}, none of its promises settles, so all its loops stop.
 */
export class RemotingSession {
  readonly clientId: string;
  readonly #tools: ClientTools;
  readonly #random: Prng;
  readonly #owner: SessionOwner;
  readonly #connections = new Map<BrokerNode, Connection>();
  readonly #routes = new Map<string, { readonly read: number; readonly write: number }>();
  #master: BrokerNode;
  #opaque = 0;
  #closed = false;
  #cutOffUntilMs = -Infinity;

  constructor(clientId: string, tools: ClientTools, owner: SessionOwner) {
    this.clientId = clientId;
    this.#tools = tools;
    this.#random = tools.random.fork(`session ${clientId}`);
    this.#owner = owner;
    this.#master = this.#random.pick(tools.nodes);
  }

  /** Resolves when the first routes are known and the first heartbeats are sent. */
  async start(): Promise<void> {
    const { secondMs, routePollMs } = this.#tools.scenario.remoting!;
    while (!this.#pollRoutes()) await this.sleep(secondMs);
    this.every(routePollMs, () => void this.#pollRoutes());
    this.every(30 * secondMs, () => this.heartbeat());
    await this.heartbeat();
  }

  /** The process exits. */
  close(): void {
    this.#closed = true;
    for (const connection of this.#connections.values()) this.#break(connection);
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get isCutOff(): boolean {
    return this.#tools.world.nowMs < this.#cutOffUntilMs;
  }

  /** The process keeps running, but its connections break, and it can open none for this long. */
  cutOff(durationMs: number): void {
    this.#cutOffUntilMs = this.#tools.world.nowMs + durationMs;
    for (const connection of this.#connections.values()) this.#break(connection);
  }

  nodeDied(node: BrokerNode): void {
    const connection = this.#connections.get(node);
    if (connection !== undefined) this.#break(connection);
  }

  /** The number of queues in the last route of a topic. */
  queues(topic: string, use: 'read' | 'write'): number {
    return isGroupTopic(topic) ? 1 : this.#routes.get(topic)![use];
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#later(ms, resolve));
  }

  /** Runs `task` repeatedly, with `periodMs` between two runs. */
  every(periodMs: number, task: () => Promise<unknown> | void): void {
    this.spawn(async () => {
      for (;;) {
        await this.sleep(periodMs);
        await task();
      }
    });
  }

  /** Runs `task` like a thread of the client. */
  spawn(task: () => Promise<unknown>): void {
    task().catch((error: unknown) => this.#crashed(error));
  }

  /** Sends a heartbeat to every replica, and waits for the master's response. */
  async heartbeat(): Promise<void> {
    const body = Buffer.from(JSON.stringify({ clientID: this.clientId, ...this.#owner.heartbeat }));
    const request = { code: requestCode.HEART_BEAT, body };
    for (const node of this.#tools.nodes)
      if (node !== this.#master) void this.request(request, { node });
    await this.request(request);
  }

  /** @returns null after a timeout or a broken connection: the outcome is unknown */
  request(content: FrameContent, options: RequestOptions = {}): Promise<Frame | null> {
    const { world, scenario, network } = this.#tools;
    const { node = this.#master, waitMs = 0, check } = options;
    return new Promise((resolve) => {
      const connection = this.#connect(node);
      if (connection === null) return this.#later(scenario.clientLatencyMs, () => resolve(null));
      const settle = (response: Frame | null): void => {
        timeout.run = null;
        if (connection.pending.delete(settle) && !this.#closed) resolve(response);
      };
      const timeout = world.schedule(scenario.clientTimeoutMs + waitMs, null, 'client', () =>
        settle(null),
      );
      connection.pending.add(settle);
      const request = framed(content, ++this.#opaque, options.oneWay ? frameFlag.ONE_WAY : 0);
      this.#transmit(connection, 'broker', request, () => {
        // If a pause ends early, the close overtakes the frames that the pause has delayed.
        if (connection.closed.aborted) return;
        if (!node.serving) return this.#break(connection);
        const responded = async (): Promise<void> => {
          const { handler } = node.application!.remoting!;
          const response = framed(await handler(request, connection.serverSide), request.opaque);
          if (!connection.simProcess.alive) return;
          check?.(response);
          if (this.#random.withProbability(network.responseLoss * BREAK_FRACTION))
            this.#break(connection);
          else this.#transmit(connection, 'client', response, () => settle(response));
        };
        this.spawn(responded);
      });
    });
  }

  /** Reads the routes from the leader, as a NameServer has them. A missing topic keeps its route. */
  #pollRoutes(): boolean {
    const leader = this.#tools.nodes.findLast(({ serving, role }) => serving && role.writable);
    if (leader !== undefined) {
      this.#master = leader;
      const { metadata } = leader.application!.messaging;
      for (const name of this.#owner.topics) {
        const write = metadata.topic(name)?.queues;
        if (write !== undefined) this.#routes.set(name, { read: metadata.readQueues(name), write });
      }
    }
    return this.#routes.size === this.#owner.topics.length;
  }

  #connect(node: BrokerNode): Connection | null {
    const known = this.#connections.get(node);
    if (known !== undefined) return known;
    if (node.simProcess === null || !node.serving || this.#closed || this.isCutOff) return null;
    const closed = new Cancellation();
    const invokeOneway = (content: FrameContent): boolean => {
      const request = framed(content, 0);
      this.#transmit(connection, 'client', request, () => this.#owner.onRequest(request, node));
      return !closed.aborted;
    };
    const report = (): Frame =>
      framed({ ...SUCCESS, body: Buffer.from(JSON.stringify(this.#owner.runningInfo ?? {})) }, 0);
    const peer = this.#tools.network.newAddress();
    const serverSide: Pick<
      RemotingConnection,
      'id' | 'peer' | 'signal' | 'invokeOneway' | 'invoke'
    > = {
      // Simulated addresses are unique.
      id: peer,
      peer,
      signal: closed,
      invokeOneway,
      // The broker waits for no other response than the running info.
      invoke: (content) => Promise.resolve(invokeOneway(content) ? report() : null),
    };
    const connection: Connection = {
      node,
      simProcess: node.simProcess,
      closed,
      serverSide: serverSide as RemotingConnection,
      pending: new Set(),
      arrivesAtMs: { broker: 0, client: 0 },
    };
    this.#connections.set(node, connection);
    return connection;
  }

  #transmit(
    connection: Connection,
    to: 'broker' | 'client',
    frame: Frame | null,
    arrive: () => void,
  ): void {
    const { world, scenario } = this.#tools;
    const { arrivesAtMs, simProcess, node } = connection;
    const latencyMs = scenario.clientLatencyMs * (0.5 + this.#random.next());
    // The margin keeps two frames in order despite rounding.
    arrivesAtMs[to] = Math.max(arrivesAtMs[to] + 1e-6, world.nowMs + latencyMs);
    const what =
      frame === null
        ? 'close'
        : `${frame.code} #${frame.opaque} ${Object.values(frame.fields).join(' ')}`;
    const label = `${this.clientId} ${to === 'broker' ? 'to' : 'from'} n${node.id}: ${what}`;
    world.schedule(
      arrivesAtMs[to] - world.nowMs,
      to === 'broker' ? simProcess : null,
      label,
      () => {
        if (to === 'broker' || this.#connections.get(node) === connection) arrive();
      },
    );
  }

  #break(connection: Connection): void {
    if (this.#connections.get(connection.node) !== connection) return;
    this.#connections.delete(connection.node);
    this.#transmit(connection, 'broker', null, () => connection.closed.abort());
    this.#later(this.#tools.scenario.clientLatencyMs, () => {
      for (const settle of connection.pending) settle(null);
    });
  }

  #later(delayMs: number, run: () => void): void {
    this.#tools.world.schedule(delayMs, null, 'timer', () => {
      if (!this.#closed) run();
    });
  }

  #crashed(error: unknown): void {
    const stack =
      typeof error === 'object' && error !== null && 'stack' in error ? error.stack : error;
    this.#tools.world.report('no-crash', `${this.clientId}: ${String(stack)}`);
  }
}

/** Passes content through the production codec. */
function framed(content: FrameContent, opaque: number, flag = 0): Frame {
  return decodeFrame(encodeFrame(content, { opaque, flag, compact: false }))!;
}

/** A request whose fields are converted to text. */
export function requestOf(
  name: keyof typeof requestCode,
  values: Readonly<Record<string, string | number | boolean>>,
  body?: Buffer,
): FrameContent {
  const fields = Object.fromEntries(
    Object.entries(values).map(([key, value]) => [key, String(value)]),
  );
  return { code: requestCode[name], fields, ...(body === undefined ? {} : { body }) };
}

/*
 * An application: one process with several producers and consumers of one client. The process only
 * calls the client. Pacing, retries and the ledger are here, so that they are the same for all clients.
 *
 * The process gets `NAMESRV_ADDR`, `ENDPOINTS` (a list), `ENDPOINTS_NAME` (one host name with the same
 * addresses), `ACCESS_KEY` and `SECRET_KEY`. It runs each line of its input concurrently, and exits at
 * the end of the input:
 *
 *   CALL producer TOPIC KIND            starts the producer of a topic
 *   CALL consumer GROUP MODE TOPIC...   starts a consumer
 *   CALL send TOPIC KIND BODY KEY       sends a message; a delayed one is due in 5 s
 *   CALL password PASSWORD              signs all further requests with this password
 *
 * It prints `ok CALL` or `failed CALL TEXT` for each, `received GROUP BODY` for each delivery, and
 * `error GROUP TEXT` if another call of a consumer fails.
 */
import { once } from 'node:events';
import { createWriteStream, mkdirSync, type WriteStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { type AdminClient } from '@raftmq/client';
import { type Machine, type Process } from '../network/machines.js';
import { KINDS, MODES, type Client, type Kind, type Mode } from './client.js';
import { Ledger, type Stream } from './ledger.js';

/** On each broker group. With more, the few messages would show the pause of a queue less precisely. */
export const QUEUES = 1;
const RETRY_MS = 200;
/** A broadcasting consumer starts at the end of each queue, which it looks up after its start. */
const BROADCASTING_START_MS = 3_000;

/** Producers and consumers that start and stop together. */
export interface Service {
  /** Distinguishes its topics and consumer groups from those of other services. */
  readonly name: string;
  /** The start of the names of its producers and consumers in the figures. */
  readonly label: string;
  readonly kinds: readonly Kind[];
  readonly modes: readonly Mode[];
}

export class Application {
  readonly client: Client;
  readonly ledger = new Ledger();
  /** The topics that it has sent to, and their kinds. */
  readonly topics = new Map<string, Kind>();
  /** The consumer group of each canary, by its lane. */
  readonly #groupOfLane = new Map<string, string>();
  /** The commands and the output, with their times. */
  readonly #log: WriteStream;
  readonly #machine: Machine;
  readonly #home: string;
  #variables: NodeJS.ProcessEnv;
  #process: Process;
  #isRestarting = false;
  #stoppedAtMs = 0;
  /** The commands that have started a producer or a consumer. */
  readonly #starts: string[] = [];
  /** Each gets whether its call has succeeded. */
  readonly #calls = new Map<string, (isOk: boolean) => void>();
  #lastCall = 0;

  constructor(client: Client, machine: Machine, home: string, variables: NodeJS.ProcessEnv) {
    this.client = client;
    this.#machine = machine;
    this.#home = home;
    this.#variables = { ...variables, HOME: home };
    mkdirSync(home, { recursive: true });
    this.#log = createWriteStream(`${home}.log`);
    this.#process = this.#spawn();
  }

  /** Creates the topics and consumer groups of a service. */
  async create(service: Service, admin: AdminClient): Promise<void> {
    for (const kind of service.kinds) {
      const topic = { name: this.#nameOf(service, kind), type: KINDS[kind].topicType };
      await admin.topics.create({ ...topic, queues: QUEUES, permission: 6 });
    }
    for (const mode of new Set(service.modes)) {
      const name = this.#nameOf(service, mode);
      await admin.consumerGroups.create({ name, fifo: mode === 'fifo', maxAttempts: 17 });
    }
  }

  /**
   * Starts the producers and consumers of a service at once. The time of each start is a part of the
   * pause of the first message.
   * @param signal ends the sends
   */
  start(service: Service, signal: AbortSignal): void {
    for (const mode of new Set(service.modes)) void this.#consume(service, mode);
    for (const kind of service.kinds) this.#produce(service, kind, signal);
  }

  /** The consumer groups of the main service that can have a lane. */
  get laneGroups(): string[] {
    const modes = (['push', 'simple', 'pop'] as const).filter((one) =>
      this.client.modes.includes(one),
    );
    return modes.map((mode) => `${this.client.name}-main-${mode}`);
  }

  /** Starts one more member like those of a group in its lane. Its deliveries count for the group. */
  async startCanary(group: string, lane: string): Promise<void> {
    const command = this.#starts.find((one) => one.startsWith(`consumer ${group} `))!;
    this.#groupOfLane.set(lane, group);
    await this.#persist(command.replace(group, lane));
  }

  /** Stops the process if its client cannot take a new password. Its sends wait. */
  async beforePasswordChange(): Promise<void> {
    if (!this.client.restartsForPassword) return;
    this.#isRestarting = true;
    while (this.#calls.size > 0) await pause(10);
    this.#stoppedAtMs = Date.now();
    this.#process.child.stdin!.end();
    await once(this.#process.child, 'close');
  }

  async afterPasswordChange(password: string): Promise<void> {
    if (!this.client.restartsForPassword) {
      await this.#persist(`password ${password}`);
      return;
    }
    this.#variables = { ...this.#variables, SECRET_KEY: password };
    this.#process = this.#spawn();
    const started = await Promise.all(this.#starts.map((command) => this.#call(command)));
    // The repetitions of a start that has failed are a pause.
    this.ledger.idle({ fromMs: this.#stoppedAtMs, toMs: Date.now() });
    this.#isRestarting = false;
    await Promise.all(this.#starts.filter((_, i) => !started[i]).map((one) => this.#persist(one)));
  }

  #nameOf({ name }: Service, part: Kind | Mode): string {
    return `${this.client.name}-${name}-${part}`;
  }

  async #consume(service: Service, mode: Mode): Promise<void> {
    const group = this.#nameOf(service, mode);
    const kinds = MODES[mode].filter((kind) => service.kinds.includes(kind));
    const topics = kinds.map((kind) => this.#nameOf(service, kind));
    const fromMs = mode === 'broadcasting' ? Infinity : 0;
    for (const [i, kind] of kinds.entries())
      this.ledger.subscribe(
        group,
        topics[i]!,
        `${service.label}${mode} consumer (${kind})`,
        fromMs,
      );
    for (const member of service.modes) {
      if (member !== mode) continue;
      // A start fails if the client picks a NameServer that is down. Until then, there is no consumer.
      const startedAtMs = await this.#start(`consumer ${group} ${mode} ${topics.join(' ')}`);
      for (const topic of topics)
        this.ledger.expectFrom(group, topic, startedAtMs + BROADCASTING_START_MS);
    }
  }

  #produce(service: Service, kind: Kind, signal: AbortSignal): void {
    const { keys, intervalMs, delayMs } = KINDS[kind];
    const topic = this.#nameOf(service, kind);
    const role = `${service.label}producer (${kind})`;
    const stream: Stream = { topic, role, isOrdered: kind === 'ordered', delayMs };
    const started = this.#start(`producer ${topic} ${kind}`);
    const sendAll = async (key: number): Promise<void> => {
      await pause((key * intervalMs) / keys);
      while (!signal.aborted) {
        const interval = pause(intervalMs);
        const body = this.ledger.begin(stream, key, Date.now());
        await started;
        await this.#persist(`send ${topic} ${kind} ${body} ${key}`);
        this.ledger.acknowledge(body, Date.now());
        this.topics.set(topic, kind);
        await interval;
      }
    };
    for (let key = 0; key < keys; key++) void sendAll(key);
  }

  /** @returns see {@link #persist} */
  async #start(command: string): Promise<number> {
    const attemptedAtMs = await this.#persist(command);
    this.#starts.push(command);
    return attemptedAtMs;
  }

  /** Repeats a command until it succeeds. @returns when the last attempt began */
  async #persist(command: string): Promise<number> {
    for (;;) {
      const attemptedAtMs = Date.now();
      if (!this.#isRestarting && (await this.#call(command))) return attemptedAtMs;
      await pause(RETRY_MS);
    }
  }

  async #call(command: string): Promise<boolean> {
    const call = String(++this.#lastCall);
    this.#log.write(`${new Date().toISOString()} > ${call} ${command}\n`);
    this.#process.child.stdin!.write(`${call} ${command}\n`);
    const isOk = await new Promise<boolean>((resolve) => this.#calls.set(call, resolve));
    const [verb, group, mode] = command.split(' ');
    const sleepMs = verb === 'consumer' ? this.client.startSleepsMs?.[mode as Mode] : undefined;
    if (isOk && sleepMs !== undefined)
      this.ledger.idle({ fromMs: Date.now(), toMs: Date.now() + sleepMs }, group);
    return isOk;
  }

  #spawn(): Process {
    const started = this.#machine.start(this.client.command(this.#home), this.#variables);
    const { child, lines } = started;
    for (const input of [child.stdout!, child.stderr!])
      createInterface({ input }).on('line', (line) => this.#read(line));
    child.on('close', (code) => {
      if (code === 0 && child.stdin!.writableEnded) return;
      throw new Error(`${this.client.name} has exited:\n${lines.slice(-40).join('\n')}`);
    });
    return started;
  }

  #read(line: string): void {
    this.#log.write(`${new Date().toISOString()} ${line}\n`);
    const [word, name = '', body = ''] = line.split(' ');
    if (word === 'received')
      this.ledger.receive(this.#groupOfLane.get(name) ?? name, body, Date.now());
    if (word === 'failed' || word === 'error') this.ledger.fail(Date.now());
    if (word !== 'ok' && word !== 'failed') return;
    this.#calls.get(name)?.(word === 'ok');
    this.#calls.delete(name);
  }
}

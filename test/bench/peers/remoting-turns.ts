/* One system that `remoting.ts` compares, with its own client. Both run in short time slices. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { RemotingBroker } from '@raftmq/cli';
import { RemotingClient } from '@raftmq/rpc';
import { BACKLOG, QUEUES } from './bare-server.js';
import { startClient } from './clients.js';
import { signalAll, useOf } from './processes.js';
import { java } from './systems.js';

const NAMESRV = '127.0.0.1:9876';
/** The other systems' turns must end before a paused client's call times out, after 3 s. */
export const TURN_MS = 500;
/** Servers run this much longer than their client, so that no work spills into the next turn. */
const SETTLING_MS = 100;
/** All clients start together and run this long: a client paused while it connects would fail. */
export const BEGINNING_MS = 10_000;
/** It takes less than a minute. */
const BACKLOG_MS_MAX = 600_000;

interface Load {
  readonly program: readonly string[];
  /** The topic whose messages are counted, or null if the client pulls and counts for itself. */
  readonly topic: string | null;
}

const sends = (name: string, topic: string, flags: string): Load => ({
  program:
    `org.apache.rocketmq.example.benchmark.${name} -n ${NAMESRV} -t ${topic} -s 1024 ${flags}`.split(
      ' ',
    ),
  topic,
});
const batches = (topic: string): Load => sends('BatchProducer', topic, '-w 64 -b 16');
const pulls = (count: number): Load => ({
  program: ['Pulls', NAMESRV, BACKLOG.topic, String(count), '4'],
  topic: null,
});

/** Pulls come first, while the page cache has room for the backlogs of all systems. */
export const LOADS: Readonly<Record<string, Load>> = {
  'pulls of 16, 32 threads': pulls(16),
  'single pulls, 32 threads': pulls(1),
  'single sends, 128 threads': sends('Producer', 'single', '-w 128'),
  'batches of 16, 64 threads': batches('batches'),
};

/** Of one load since it began. */
export interface Tally {
  readonly messages: number;
  /** The sends that the client has reported so far. It reports every 10 s. */
  readonly failures: number;
  /** How long the client was running. */
  readonly seconds: number;
  readonly serversCpuUs: number;
  /** Of the servers, now. */
  readonly memoryMb: number;
  readonly residentMb: number;
}

interface Running {
  readonly load: Load;
  readonly client: ChildProcess;
  pulled: number;
  failures: number;
  seconds: number;
}

/** Runs in the namespaces of its system, whose NameServer is at port 9876. */
export class Contender {
  readonly #servers: readonly string[];
  readonly #isPaused: boolean;
  readonly #remoting = new RemotingClient();
  #running: Running | null = null;

  /**
   * @param servers their process ids
   * @param isPaused its servers are stopped between its turns
   */
  constructor(servers: readonly string[], isPaused: boolean) {
    this.#servers = servers;
    this.#isPaused = isPaused;
  }

  /** Makes the topics and the backlog. */
  async prepare(): Promise<void> {
    const client = startClient('Remoting');
    for (const { topic } of Object.values(LOADS)) await client.create(topic ?? BACKLOG.topic, 1);
    client.stop();
    await this.begin(batches(BACKLOG.topic));
    const endMs = performance.now() + BACKLOG_MS_MAX;
    for (let stored; (stored = await this.#stored(BACKLOG.topic)) < BACKLOG.messages;) {
      if (!this.#running!.client.kill(0) || performance.now() > endMs)
        throw new Error(
          `the backlog ends at ${stored} of ${BACKLOG.messages} messages: its producer has ended, or takes too long`,
        );
      await pause(TURN_MS);
    }
    await this.rest();
  }

  /** Ends the client. */
  async rest(): Promise<void> {
    const client = this.#running?.client;
    this.#running = null;
    if (client?.kill('SIGKILL') === true) await once(client, 'exit');
    this.#signalServers('SIGSTOP');
  }

  /** Works for one turn with the load that it has begun. */
  async turn(): Promise<Tally> {
    this.#signalServers('SIGCONT');
    const running = this.#running!;
    const { load } = running;
    const startedMs = performance.now();
    if (!running.client.kill('SIGCONT')) throw new Error(`${load.program[0]} has ended`);
    await pause(TURN_MS);
    running.client.kill('SIGSTOP');
    running.seconds += (performance.now() - startedMs) / 1_000;
    await pause(SETTLING_MS);
    const messages = load.topic === null ? running.pulled : await this.#stored(load.topic);
    this.#signalServers('SIGSTOP');
    const { cpuUs: serversCpuUs, memoryMb, residentMb } = useOf(this.#servers);
    const { failures, seconds } = running;
    return { messages, failures, seconds, serversCpuUs, memoryMb, residentMb };
  }

  /** Starts a client, which runs until the end of its first turn. */
  async begin(load: Load): Promise<void> {
    this.#signalServers('SIGCONT');
    const client = spawn('java', java('Remoting', ...load.program).slice(1), {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const running = (this.#running = { load, client, pulled: 0, failures: 0, seconds: 0 });
    createInterface(client.stdout).on('line', (line) => {
      running.pulled = Number(/^pulled (\d+)/.exec(line)?.[1] ?? running.pulled);
      const failed = /Send Failed: (\d+)(?:.*Response Failed: (\d+))?/.exec(line);
      if (failed !== null) running.failures = Number(failed[1]) + Number(failed[2] ?? 0);
    });
    await once(client, 'spawn');
  }

  async #stored(topic: string): Promise<number> {
    const [broker] = await RemotingBroker.find(this.#remoting, [NAMESRV]);
    const ends = await Promise.all(
      Array.from({ length: QUEUES }, (_, queueId) =>
        broker!.offset('GET_MAX_OFFSET', { topic, queueId }),
      ),
    );
    return ends.reduce((sum, end) => sum + end);
  }

  #signalServers(name: 'SIGSTOP' | 'SIGCONT'): void {
    if (this.#isPaused) signalAll(this.#servers, name);
  }
}

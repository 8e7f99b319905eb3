/* Runs `java-remoting/Flow.java`: remoting clients with their default settings. */
import { QUICK_JVM } from '../../conformance/harness/maven.js';
import { remotingClassPath } from '../../conformance/remoting/java.js';
import { say } from '../../say.js';
import { SCRATCH, type Machine, type Process } from './machines.js';

export const flowClassPath = (): string => remotingClassPath('5.5.0');

export interface FlowEvent {
  /** Unix milliseconds. */
  readonly atMs: number;
  readonly body: string;
  readonly brokerGroup: string;
}

/** `Flow.java` sends ordered message `n` to the queue `n % QUEUES`. */
export const QUEUES = 4;

const SEND_INTERVAL_MS = 100;

/** What the clients of `Flow.java` have printed. */
export class FlowLog {
  readonly #lines: readonly string[];
  /** By event and topic. */
  readonly #events = new Map<string, FlowEvent[]>();
  #linesRead = 0;

  /** @param lines may grow */
  constructor(lines: readonly string[]) {
    this.#lines = lines;
  }

  events(event: 'sent' | 'failed' | 'received', topic: string): readonly FlowEvent[] {
    const lines = this.#lines;
    for (; this.#linesRead < lines.length; this.#linesRead++) {
      const [atMs, kind, name, body = '', brokerGroup = ''] = lines[this.#linesRead]!.split(' ');
      const key = `${kind} ${name}`;
      if (!this.#events.has(key)) this.#events.set(key, []);
      this.#events.get(key)!.push({ atMs: Number(atMs), body, brokerGroup });
    }
    return this.#events.get(`${event} ${topic}`) ?? [];
  }

  /** Whether a send has succeeded after this time, and all messages up to that one have been received. */
  hasRecovered(topic: string, sinceMs: number): boolean {
    const first = this.events('sent', topic).find(({ atMs }) => atMs > sinceMs);
    return first !== undefined && this.missing(topic, first.atMs + 1).length === 0;
  }

  /**
   * The longest pauses that begin in a period. For the producer, that is a time without a successful
   * send. For the consumer, it is the time from the last successful send before a message until its
   * first delivery, so it includes the producer's pause. Call this once the clients have recovered.
   */
  pauses(topic: string, fromMs: number, toMs: number): { producerMs: number; consumerMs: number } {
    const receivedAtMs = new Map(
      this.events('received', topic)
        .toReversed()
        .map(({ body, atMs }) => [body, atMs]),
    );
    const sent = this.events('sent', topic);
    const pauses = { producerMs: 0, consumerMs: 0 };
    for (let i = 1; i < sent.length; i++) {
      const { atMs: beforeMs } = sent[i - 1]!;
      const { atMs, body } = sent[i]!;
      if (atMs < fromMs || beforeMs > toMs) continue;
      pauses.producerMs = Math.max(pauses.producerMs, atMs - beforeMs);
      pauses.consumerMs = Math.max(
        pauses.consumerMs,
        (receivedAtMs.get(body) ?? Date.now()) - beforeMs,
      );
    }
    return pauses;
  }

  /** The messages that were acknowledged before this time, and have not been received. */
  missing(topic: string, beforeMs: number): FlowEvent[] {
    const received = new Set(this.events('received', topic).map(({ body }) => body));
    return this.events('sent', topic).filter(
      ({ atMs, body }) => atMs < beforeMs && !received.has(body),
    );
  }
}

/** A producer and a push consumer for each topic. A consumer group has the name of its topic. */
export class Flow extends FlowLog {
  readonly #process: Process;

  /**
   * @param variables `NAMESRV_ADDR`, `ACCESS_KEY` and `SECRET_KEY`
   * @param staggerMs the time between the starts of two topics' clients
   */
  constructor(
    machine: Machine,
    variables: NodeJS.ProcessEnv,
    topics: readonly string[],
    staggerMs = 0,
  ) {
    const java = ['java', '-Xmx384m', ...QUICK_JVM, `-Duser.home=${SCRATCH}/${machine.name}`];
    const times = [staggerMs, SEND_INTERVAL_MS].map(String);
    const command = [...java, '-cp', flowClassPath(), 'Flow', ...times];
    const started = machine.start([...command, ...topics], variables);
    super(started.lines);
    this.#process = started;
    this.#process.child.on('close', (code) => {
      if (code !== null)
        throw new Error(`Flow has exited:\n${this.#process.lines.slice(-30).join('\n')}`);
    });
  }

  stop(): void {
    this.#process.child.kill('SIGKILL');
  }
}

/** Prints the median and the longest pause of the producers and of the consumers, and each pause. */
export function reportPauses(what: string, pauses: readonly ReturnType<FlowLog['pauses']>[]): void {
  for (const side of ['producer', 'consumer'] as const) {
    const seconds = pauses
      .map((one) => Math.round(one[`${side}Ms`] / 100) / 10)
      .sort((a, b) => a - b);
    const median = (seconds[(seconds.length - 1) >> 1]! + seconds[seconds.length >> 1]!) / 2;
    say(
      `${what}, ${side}s: median ${median.toFixed(1)} s, longest ${seconds.at(-1)} s (${seconds.join(' ')})`,
    );
  }
}

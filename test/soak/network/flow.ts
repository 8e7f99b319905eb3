/* Runs `java-remoting/Flow.java`: remoting clients with their default settings. */
import { QUICK_JVM } from '../../conformance/harness/maven.js';
import { remotingClassPath } from '../../conformance/remoting/java.js';
import { SCRATCH, type Machine, type Process } from './machines.js';

export const flowClassPath = (): string => remotingClassPath('5.5.0');

export interface FlowEvent {
  /** Unix milliseconds. */
  readonly atMs: number;
  readonly body: string;
  readonly brokerGroup: string;
}

/** A producer and a push consumer for each topic. A consumer group has the name of its topic. */
export class Flow {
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
    const program = ['-cp', flowClassPath(), 'Flow', String(staggerMs), ...topics];
    this.#process = machine.start([...java, ...program], variables);
    this.#process.child.on('close', (code) => {
      if (code !== null)
        throw new Error(`Flow has exited:\n${this.#process.lines.slice(-30).join('\n')}`);
    });
  }

  events(event: 'sent' | 'received', topic: string): FlowEvent[] {
    return this.#process.lines
      .map((line) => line.split(' '))
      .filter((words) => words[1] === event && words[2] === topic)
      .map(([atMs, , , body, brokerGroup]) => ({
        atMs: Number(atMs),
        body: body!,
        brokerGroup: brokerGroup!,
      }));
  }

  /** The messages that were acknowledged before this time, and have not been received. */
  missing(topic: string, beforeMs: number): FlowEvent[] {
    const received = new Set(this.events('received', topic).map(({ body }) => body));
    return this.events('sent', topic).filter(
      ({ atMs, body }) => atMs < beforeMs && !received.has(body),
    );
  }

  stop(): void {
    this.#process.child.kill('SIGKILL');
  }
}

/* Runs `Members.java`, an application with default settings, with either of the official Java clients. */
import { waitFor } from '@raftmq/base/testing';
import { onCleanup, type Cluster } from '../../harness/index.js';
import { expectLine, remotingJava, sdkJava, type Running } from '../remoting/java.js';

export const JAVA_CLIENTS = ['remoting', 'v5'] as const;
export type JavaClient = (typeof JAVA_CLIENTS)[number];

export interface Member {
  readonly group: string;
  readonly topic: string;
  /** Default: all tags. */
  readonly tag?: string;
  /** Only a remoting consumer chooses that itself. Default: concurrent. */
  readonly mode?: 'orderly' | 'broadcasting';
}

/** One call of a listener. */
export interface Delivery {
  readonly body: string;
  readonly attempt: number;
  readonly succeeded: boolean;
}

/** One JVM. Its listeners fail the bodies that start with `bad` or `dead`, which have no spaces. */
export class Members {
  readonly #program: Running;

  private constructor(program: Running) {
    this.#program = program;
    onCleanup(() => this.crash());
  }

  static async start(
    cluster: Cluster,
    client: JavaClient,
    members: readonly Member[],
  ): Promise<Members> {
    const args = members.map(({ group, topic, tag = '*', mode = 'concurrent' }) =>
      [group, topic, tag, mode].join(':'),
    );
    const application = new Members(
      client === 'remoting'
        ? remotingJava('5.5.0')(cluster.nameserver.grpc, 'Members', ...args)
        : sdkJava()('', 'Members', '--endpoints', cluster.endpoints, ...args),
    );
    await application.#printed('READY');
    return application;
  }

  deliveries(group: string): Delivery[] {
    return this.#program.lines
      .map((line) => line.split(' '))
      .filter(([mark, name]) => mark === 'GOT' && name === group)
      .map(([, , body, attempt, ok]) => ({
        body: body!,
        attempt: Number(attempt),
        succeeded: ok === 'true',
      }));
  }

  /** The bodies that a group has consumed successfully, in the order of their first success. */
  consumed(group: string): string[] {
    const successes = this.deliveries(group).filter(({ succeeded }) => succeeded);
    return [...new Set(successes.map(({ body }) => body))];
  }

  /** Lets every later delivery succeed. */
  fix(): Promise<void> {
    this.#program.writeLine('fix');
    return this.#printed('FIXED');
  }

  async crash(): Promise<void> {
    this.#program.kill();
    await this.#program.ended;
  }

  async #printed(line: string): Promise<void> {
    const { lines, ended } = this.#program;
    let hasEnded = false;
    void ended.then(() => (hasEnded = true));
    await waitFor(() => hasEnded || lines.includes(line), `the application prints ${line}`);
    expectLine(lines, line);
  }
}

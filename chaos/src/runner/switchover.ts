/*
 * The mirror's part of a planned switchover, with the commands that docs/operate/mirror.md gives to
 * operators. The test runner stops the applications before, and moves them to the standby after.
 */
import { errorText } from '@raftmq/base';
import { AdminClient, Producer } from '@raftmq/client';
import { started } from '../clients/raftmq-sdk.js';
import { only, type Event } from '../history/events.js';
import { type Cluster, type Standby } from '../targets/target.js';
import { until } from '../util/time.js';

/** The findings in the output of `raftmq mirror verify --json`. */
interface VerifyReport {
  readonly compared: number;
  readonly findings: readonly { readonly topic: string }[];
}

/** Counts the acknowledged messages that are not consumed yet, and those of them that failed. */
export function backlogOf(events: readonly Event[]): { backlog: number; retries: number } {
  const waiting = new Set<string>();
  for (const { id, outcome, decision } of only(events, 'send'))
    if (outcome === 'ok' && decision !== 'rollback') waiting.add(id);
  const deliveries = only(events, 'delivery');
  for (const { id, failed } of deliveries) if (failed !== true) waiting.delete(id);
  const retries = new Set(deliveries.flatMap(({ id }) => (waiting.has(id) ? id : [])));
  return { backlog: waiting.size, retries: retries.size };
}

/** The steps of a switchover. Each throws an Error that says what went wrong. */
export class Switchover {
  readonly #active: Cluster;
  readonly #standby: Standby;
  /** A topic without consumers, from which the negative control removes a message. */
  readonly #controlTopic: string;
  readonly #timeoutMs: number;

  constructor(active: Cluster, standby: Standby, controlTopic: string, timeoutMs: number) {
    this.#active = active;
    this.#standby = standby;
    this.#controlTopic = controlTopic;
    this.#timeoutMs = timeoutMs;
  }

  /** Sends one message to the control topic. */
  sendControlMessage(): Promise<unknown> {
    return until('a send to the control topic', this.#timeoutMs, async () => {
      await this.#active.createTopic(this.#controlTopic, 'NORMAL');
      const producer = await started(
        new Producer({ ...this.#active.logins?.application, endpoints: this.#active.endpoints }),
      );
      const message = { topic: this.#controlTopic, body: 'control' };
      return producer.send(message).finally(() => producer.close());
    });
  }

  /** Repeats the command while it names leftovers, such as transactions that await a check. */
  async catchUp(print: (line: string) => void): Promise<void> {
    await this.#standby.mirror.stop();
    await until('"raftmq mirror --until-caught-up" to succeed', this.#timeoutMs, async () => {
      const { code, output } = await this.#standby.run('mirror', '--until-caught-up');
      print(`raftmq mirror --until-caught-up exited with ${code}: ${lastLine(output)}`);
      if (code !== 0) throw new Error(lastLine(output));
    });
  }

  /** @returns the number of messages compared */
  async verify(): Promise<number> {
    const { code, report, output } = await this.#verify();
    if (code !== 0) throw new Error(`raftmq mirror verify exited with ${code}: ${brief(output)}`);
    return report.compared;
  }

  /**
   * The negative control: removes the oldest control message from the standby.
   * @returns the number of messages removed, which `mirror verify` has then reported
   */
  async verifyAfterRemoval(): Promise<number> {
    const topic = this.#controlTopic;
    const admin = new AdminClient({
      ...this.#standby.cluster.logins?.admin,
      endpoints: this.#standby.cluster.endpoints,
    });
    let removed: number;
    try {
      const { messages } = await admin.messages.list({ topic, start: { kind: 'newest' } });
      const beforeMs = Math.min(...messages.map(({ storeTimestamp }) => storeTimestamp)) + 1;
      removed = (await admin.topics.purge(topic, { beforeMs })).messages;
    } finally {
      admin.close();
    }
    const { code, report, output } = await this.#verify();
    if (code !== 0 && report.findings.some((finding) => finding.topic === topic)) return removed;
    throw new Error(
      `raftmq mirror verify missed the removal of ${removed} messages from ${topic}: ${brief(output)}`,
    );
  }

  async #verify(): Promise<{ code: number | null; report: VerifyReport; output: string }> {
    const { code, stdout, output } = await this.#standby.run('mirror', 'verify', '--json');
    try {
      return { code, report: JSON.parse(stdout) as VerifyReport, output };
    } catch (error) {
      throw new Error(
        `raftmq mirror verify exited with ${code} and no report (${errorText(error)}): ${brief(output)}`,
      );
    }
  }
}

const brief = (output: string): string => output.replace(/\s+/g, ' ').slice(0, 1_000);
const lastLine = (output: string): string => brief(output.trim().split('\n').at(-1)!);

/*
 * Checks FIFO order under faults. Messages of many message groups go through an ordered consumer
 * group whose members join and leave, while the leader is killed repeatedly. Every batch is checked
 * before it is acknowledged: a message delivered before its predecessor violates the order.
 *
 *   npm run soak -- fifo-order [--messages 1000000] [--groups 1000] [--consumers 8] [--queues 64]
 *     [--kill-every 10] [--restart-every 5]
 *
 * Consumers are separate processes. Every eighth restart is a SIGKILL; the others are clean
 * shutdowns. Exits with code 0 only if the order held and no message was lost.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { parseArgs } from 'node:util';
import { Producer, SimpleConsumer } from '@raftmq/client';
import { startCluster } from '../harness/index.js';
import { say } from '../say.js';

const TOPIC = 'OrderSoak';
const GROUP = 'order-soak';
const RECEIVE_LOOPS = 2;
/** One in this many restarts is a SIGKILL. Its messages stay invisible until they time out. */
const HARD_END_EVERY = 8;
/** Messages of each group that are sent together: they share a request. */
const BURST = 16;
const INVISIBLE_MS = 10_000;

/** A delivered batch, in order: message group and sequence number, alternating. */
interface Report {
  readonly id: number;
  readonly handed: readonly number[];
}

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '1000000' },
    groups: { type: 'string', default: '1000' },
    consumers: { type: 'string', default: '8' },
    queues: { type: 'string', default: '64' },
    'kill-every': { type: 'string', default: '10' },
    'restart-every': { type: 'string', default: '5' },
    consume: { type: 'string' },
  },
});
const messages = Number(values.messages);
const groups = Number(values.groups);

/**
 * The consumer process. It sends every batch to the checker, and acknowledges the batch when the
 * checker has seen it. On a restart request, it closes its consumer and starts one with a new id.
 */
async function consume(endpoints: string): Promise<void> {
  const seen = new Map<number, () => void>();
  let ids = 0;
  let leaving = false;
  process.on('message', (message: number | 'leave') => {
    if (message === 'leave') leaving = true;
    else {
      seen.get(message)?.();
      seen.delete(message);
    }
  });
  process.on('disconnect', () => process.exit(1));
  const loop = async (consumer: SimpleConsumer): Promise<void> => {
    while (!leaving) {
      const batch = await consumer.receive(32, INVISIBLE_MS).catch(() => []);
      if (batch.length === 0) continue;
      const id = ids++;
      const handed = batch.flatMap(({ body }) => [body.readUInt32BE(0), body.readUInt32BE(4)]);
      await new Promise<void>((resolve) => {
        seen.set(id, resolve);
        process.send!({ id, handed } satisfies Report, () => undefined);
      });
      // After a failed ack the batch is redelivered, which the checker allows.
      await consumer.ackAll(batch).catch(() => undefined);
    }
  };
  for (;;) {
    leaving = false;
    const consumer = new SimpleConsumer({
      endpoints,
      group: GROUP,
      subscriptions: { [TOPIC]: '*' },
      awaitMs: 2_000,
    });
    await consumer.start();
    process.send!('ready', () => undefined);
    await Promise.all(Array.from({ length: RECEIVE_LOOPS }, () => loop(consumer)));
    await consumer.close();
  }
}

/** Tracks the progress of each message group. */
class Checker {
  /** The highest sequence number delivered, by message group. */
  readonly #newest = new Int32Array(groups).fill(-1);
  readonly broken: string[] = [];
  delivered = 0;
  again = 0;

  see(handed: readonly number[]): void {
    for (let i = 0; i < handed.length; i += 2) {
      const group = handed[i]!;
      const sequence = handed[i + 1]!;
      const newest = this.#newest[group]!;
      this.delivered++;
      if (sequence <= newest) this.again++;
      else if (sequence === newest + 1) this.#newest[group] = sequence;
      else this.broken.push(`group ${group}: ${sequence} after ${newest}`);
    }
  }

  /** Messages that were delivered at least once, without a gap before them. */
  get done(): number {
    let done = 0;
    for (const newest of this.#newest) done += newest + 1;
    return done;
  }
}

/** Short-lived members of the consumer group, each in its own process. */
class Members {
  readonly #endpoints: () => string;
  readonly #checker: Checker;
  /** Working members, oldest first. */
  readonly #ready: ChildProcess[] = [];
  readonly #children = new Set<ChildProcess>();
  #turn = 0;
  #stopped = false;
  killed = 0;
  left = 0;

  constructor(count: number, endpoints: () => string, checker: Checker) {
    this.#endpoints = endpoints;
    this.#checker = checker;
    for (let i = 0; i < count; i++) this.#start();
  }

  /** Replaces the oldest member, sometimes with SIGKILL. */
  replaceOne(): void {
    const oldest = this.#ready.shift();
    if (oldest === undefined) return;
    const hard = this.#turn++ % HARD_END_EVERY === 0;
    if (hard) this.killed++;
    else this.left++;
    if (hard) oldest.kill('SIGKILL');
    else oldest.send('leave', () => undefined);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    const ends = [...this.#children].map(
      (child) =>
        new Promise<void>((resolve) => {
          child.once('exit', () => resolve());
          child.kill('SIGKILL');
        }),
    );
    await Promise.all(ends);
  }

  #start(): void {
    const child = fork(__filename, ['--consume', this.#endpoints()]);
    this.#children.add(child);
    child.on('message', (report: Report | 'ready') => {
      if (report === 'ready') {
        this.#ready.push(child);
        return;
      }
      this.#checker.see(report.handed);
      // A member that was killed in the meantime gets no response.
      if (child.connected) child.send(report.id, () => undefined);
    });
    child.on('exit', () => {
      this.#children.delete(child);
      const at = this.#ready.indexOf(child);
      if (at >= 0) this.#ready.splice(at, 1);
      if (!this.#stopped) this.#start();
    });
  }
}

async function produce(producer: Producer, stopped: () => boolean): Promise<void> {
  const padding = Buffer.alloc(56, 1);
  const sequences = new Int32Array(groups);
  let sent = 0;
  while (sent < messages && !stopped()) {
    const sends: Promise<unknown>[] = [];
    // The producer keeps each message group in call order, however many sends are in flight.
    for (let i = 0; i < BURST * groups && sent < messages; i++, sent++) {
      const group = sent % groups;
      const head = Buffer.alloc(8);
      head.writeUInt32BE(group, 0);
      head.writeUInt32BE(sequences[group]!++, 4);
      const body = Buffer.concat([head, padding]);
      sends.push(producer.send({ topic: TOPIC, messageGroup: `group-${group}`, body }));
    }
    await Promise.all(sends);
  }
}

async function check(): Promise<void> {
  const cluster = await startCluster({ dev: true });
  const startedAtMs = performance.now();
  const seconds = (): string => ((performance.now() - startedAtMs) / 1_000).toFixed(0);
  const checker = new Checker();
  const producer = new Producer({
    endpoints: cluster.endpoints,
    topics: [TOPIC],
    attemptsMax: 1_000,
    batchFifo: true,
    inFlightMax: 64,
  });
  let members: Members | null = null;
  let leaderKills = 0;
  let stopped = false;
  const timers: NodeJS.Timeout[] = [];
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => (stopped = true));
  try {
    await cluster.run('topic', 'create', TOPIC, '--type', 'FIFO', '--queues', values.queues);
    await cluster.run('group', 'create', GROUP, '--fifo', '--max-attempts', '1000');
    await producer.start();
    members = new Members(Number(values.consumers), () => cluster.endpoints, checker);
    const killEveryMs = Number(values['kill-every']) * 1_000;
    if (killEveryMs > 0) {
      const kill = async (): Promise<void> => {
        const leader = await cluster.leader().catch(() => null);
        if (leader === null || stopped) return;
        await leader.kill().then(
          () => leaderKills++,
          () => undefined,
        );
      };
      timers.push(setInterval(() => void kill(), killEveryMs));
    }
    const restartEveryMs = (Number(values['restart-every']) * 1_000) / Number(values.consumers);
    timers.push(setInterval(() => members!.replaceOne(), restartEveryMs));
    timers.push(
      setInterval(() => {
        say(
          `${seconds()} s: ${checker.done} of ${messages} done, ${checker.again} redelivered, ` +
            `${leaderKills} leader kills, ${members!.killed} consumers killed, ${members!.left} left, ${checker.broken.length} broken`,
        );
      }, 10_000),
    );
    await produce(producer, () => stopped);
    say(`${seconds()} s: all ${messages} messages sent and acknowledged`);
    while (checker.done < messages && checker.broken.length === 0 && !stopped) {
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
  } finally {
    stopped = true;
    for (const timer of timers) clearInterval(timer);
    await members?.stop();
    await producer.close().catch(() => undefined);
    await cluster.stop();
  }
  const elapsed = seconds();
  say(
    `${messages} messages of ${groups} groups in ${elapsed} s (${Math.round(messages / Number(elapsed))}/s): ` +
      `${checker.done} done in order, ${checker.delivered - checker.done} redelivered, ${leaderKills} leader kills, ` +
      `${members?.killed} consumers killed, ${members?.left} left; order broken ${checker.broken.length} times, ${messages - checker.done} lost`,
  );
  for (const line of checker.broken.slice(0, 10)) say(`  ${line}`);
  process.exitCode = checker.done === messages && checker.broken.length === 0 ? 0 : 1;
}

// A member that finds no broker exits, and its successor retries.
void (values.consume === undefined
  ? check()
  : consume(values.consume).catch(() => process.exit(1)));

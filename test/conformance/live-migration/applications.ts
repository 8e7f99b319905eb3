/*
 * The official clients that run throughout a migration, and the check of what they report.
 *
 * Each program prints lines of `TIME SENT STREAM N`, `TIME REFUSED STREAM N REASON` and
 * `TIME GOT STREAM N GROUP`. A stream numbers its messages from 0, and repeats a refused send.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { install } from '../../bench/peers/install.js';
import { CHECKOUT } from '../../checkout.js';
import { buildGo } from '../../tools.js';
import { classPath as sdkClassPath } from '../harness/java.js';
import { QUICK_JVM } from '../harness/maven.js';
import { launch, remotingClassPath, type Running } from '../remoting/java.js';
import { type OldCluster, type OldOptions, PROXY } from './old-cluster.js';

const GO_PROGRAM = join(CHECKOUT, '.build', 'go-remoting-live');
const CLIENT_VERSIONS = { '4.9': '4.9.8', '5.5': '5.5.0' } as const;
const KEYS = 7;
/** The queues of a topic at each old broker. */
const OLD_QUEUES = 4;
const TIMEOUT_MS = 240_000;
const POLL_MS = 250;
const PLAIN_GROUPS = ['billing', 'cache', 'batch', 'monthly'];

/** The consumer groups that must receive each stream. */
const READERS: Readonly<Record<string, readonly string[]>> = {
  sync: PLAIN_GROUPS,
  oneway: PLAIN_GROUPS,
  delayed: PLAIN_GROUPS,
  transactional: PLAIN_GROUPS,
  ordered: ['ledger'],
  shared: ['audit'],
  go: ['gophers'],
  'v5-normal': ['v5-push', 'v5-simple'],
  'v5-delay': ['v5-push'],
  'v5-transaction': ['v5-push'],
  'v5-fifo': ['v5-orderly'],
};
const ORDERED_STREAMS = ['ordered', 'shared', 'v5-fifo'];

export interface ApplicationOptions extends Pick<OldOptions, 'release'> {
  /** Runs only the Java remoting clients, with this route interval instead of the default. */
  readonly routeIntervalMs?: number;
}

/** What happened to the messages. Lists name a stream, a number and a consumer group. */
export interface Outcome {
  readonly sent: number;
  /** The failed sends of each stream. */
  readonly refused: Readonly<Record<string, number>>;
  readonly lost: readonly string[];
  readonly outOfOrder: readonly string[];
  /** By stream and consumer group. */
  readonly duplicates: Readonly<Record<string, number>>;
  /** The longest time between two successful sends of a stream, and two deliveries to a group. */
  readonly longestPauseMs: Readonly<Record<string, number>>;
}

/** Downloads and builds everything, which the namespaces cannot, because they have no network. */
export function prepare({ release, routeIntervalMs }: ApplicationOptions): void {
  install(release === '4.9' ? 'Release4' : 'Remoting');
  remotingClassPath(CLIENT_VERSIONS[release]);
  if (routeIntervalMs !== undefined) return;
  buildGo(join(CHECKOUT, 'test', 'conformance', 'go-remoting', 'live'), GO_PROGRAM);
  if (release === '4.9') return;
  install('Proxy');
  sdkClassPath();
}

export class Applications {
  readonly #programs: Running[] = [];

  /** Creates the topics and starts the clients. The group `monthly` consumes a little, and stops. */
  async start(old: OldCluster, { release, routeIntervalMs }: ApplicationOptions): Promise<void> {
    for (const topic of ['plain', 'ordered', 'shared', 'go']) await old.updateTopic(topic);
    await startAtFirstMessage(old, 'batch', 'plain');
    const start = async (command: string, ...words: string[]): Promise<void> => {
      const program = launch(command, words, old.namesrvAddr, process.cwd());
      this.#programs.push(program);
      await expectLine(program, 'STARTED');
    };
    const java = (classPath: string, ...words: string[]): Promise<void> =>
      start(
        'java',
        '-Xmx512m',
        ...QUICK_JVM,
        `-Duser.home=${process.cwd()}`,
        '-cp',
        classPath,
        ...words,
      );
    const interval = routeIntervalMs === undefined ? [] : [String(routeIntervalMs)];
    await java(remotingClassPath(CLIENT_VERSIONS[release]), 'Live', ...interval);
    if (routeIntervalMs === undefined) await start(GO_PROGRAM);
    if (routeIntervalMs === undefined && release === '5.5') {
      for (const type of ['NORMAL', 'DELAY', 'TRANSACTION', 'FIFO'])
        await old.updateTopic(`v5-${type.toLowerCase()}`, { attributes: `+message.type=${type}` });
      for (const group of ['v5-push', 'v5-simple']) await old.createGroup(group);
      await old.createGroup('v5-orderly', { consumeMessageOrderly: true });
      await old.startProxy();
      await java(sdkClassPath(), 'BehindProxy', PROXY);
    }
    await this.toggleMonthly();
    // On RocketMQ, a new group may skip what is sent before it has its queues.
    for (const group of ['cache', 'monthly'])
      await until(`${group} has its queues`, () => hasQueues(old, group));
    await this.#tell('send');
    const hasReceived = (group: string): boolean =>
      this.#events().some((one) => one.group === group);
    const groups = [
      ...new Set(this.#events().flatMap(({ stream }) => READERS[stream]!)),
      ...PLAIN_GROUPS,
    ];
    await until('every group has a message', () => groups.every(hasReceived));
    await this.toggleMonthly();
  }

  /** Starts the consumer group `monthly`, or stops it. */
  toggleMonthly(): Promise<void> {
    return this.#tell('monthly', this.#programs.slice(0, 1));
  }

  /** Stops the producers, and waits for the deliveries that are still missing. */
  async stop(isAcknowledged: (stream: string) => boolean = () => true): Promise<Outcome> {
    await this.#tell('stop');
    const outcome = (): Outcome => outcomeOf(this.#events(), isAcknowledged);
    // The caller reports what is missing.
    await until('all deliveries', () => outcome().lost.length === 0).catch(() => undefined);
    return outcome();
  }

  async kill(): Promise<void> {
    for (const program of this.#programs) program.kill();
    await Promise.all(this.#programs.map(({ ended }) => ended));
  }

  /** The lines that report a problem. */
  get complaints(): string[] {
    return this.#programs.flatMap(({ lines }) =>
      lines.filter((line) => !/^(\d+ (SENT|GOT|REFUSED shared)|DONE|STARTED)/.test(line)),
    );
  }

  async #tell(line: string, programs = this.#programs): Promise<void> {
    for (const program of programs) {
      const from = program.lines.length;
      program.writeLine(line);
      await expectLine(program, `DONE ${line}`, from);
    }
  }

  #events(): Event[] {
    return this.#programs.flatMap(({ lines }) =>
      lines.flatMap((line) => {
        const [, atMs, kind, stream, n, group] =
          /^(\d+) (SENT|REFUSED|GOT) (\S+) (\d+) ?(\S*)/.exec(line) ?? [];
        return kind === undefined
          ? []
          : { atMs: Number(atMs), kind, stream: stream!, n: Number(n), group: group! };
      }),
    );
  }
}

interface Event {
  readonly atMs: number;
  readonly kind: string;
  readonly stream: string;
  readonly n: number;
  readonly group: string;
}

/** Polls slowly, because the check is costly and the servers need the CPU. */
async function until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
  await waitFor(async () => (await isDone()) || pause(POLL_MS, false), what, TIMEOUT_MS);
}

async function expectLine({ lines }: Running, line: string, from = 0): Promise<void> {
  await until(line, () => lines.includes(line, from)).catch((cause: unknown) => {
    throw new Error(`a client did not print ${line}:\n${lines.slice(-30).join('\n')}`, { cause });
  });
}

/**
 * A lite pull consumer asks for the offset of a queue and, if there is none, for its end. It would
 * skip a message that arrives in between. It still has no offsets in the queues of the new cluster.
 */
async function startAtFirstMessage(
  old: OldCluster,
  consumerGroup: string,
  topic: string,
): Promise<void> {
  await old.createGroup(consumerGroup);
  for (const address of old.masters.values())
    for (let queueId = 0; queueId < OLD_QUEUES; queueId++)
      await old
        .at(address)
        .call('UPDATE_CONSUMER_OFFSET', { consumerGroup, topic, queueId, commitOffset: 0 });
}

async function hasQueues(old: OldCluster, consumerGroup: string): Promise<boolean> {
  const broker = old.at([...old.masters.values()][0]!);
  const { body } = await broker.invoke('GET_CONSUMER_CONNECTION_LIST', { consumerGroup });
  const clientId = /"clientId":"([^"]+)"/.exec(String(body))?.[1] ?? '';
  const info = await broker.invoke('GET_CONSUMER_RUNNING_INFO', { consumerGroup, clientId });
  return String(info.body).split('"commitOffset"').length > OLD_QUEUES * old.masters.size;
}

function outcomeOf(events: readonly Event[], isAcknowledged: (stream: string) => boolean): Outcome {
  const missing = new Set<string>();
  const received = new Set<string>();
  const lastAtMs = new Map<string, number>();
  const lastOfKey = new Map<string, number>();
  const outcome = {
    sent: 0,
    refused: {} as Record<string, number>,
    outOfOrder: [] as string[],
    duplicates: {} as Record<string, number>,
    longestPauseMs: {} as Record<string, number>,
  };
  for (const { atMs, kind, stream, n, group } of events) {
    if (kind === 'REFUSED') {
      outcome.refused[stream] = (outcome.refused[stream] ?? 0) + 1;
      continue;
    }
    const subject = kind === 'SENT' ? `sends of ${stream}` : `deliveries to ${group}`;
    const pauseMs = atMs - (lastAtMs.get(subject) ?? atMs);
    outcome.longestPauseMs[subject] = Math.max(outcome.longestPauseMs[subject] ?? 0, pauseMs);
    lastAtMs.set(subject, atMs);
    const name = `${stream} ${n} ${group}`;
    if (kind === 'SENT') {
      outcome.sent++;
      for (const reader of isAcknowledged(stream) ? READERS[stream]! : [])
        missing.add(name + reader);
    } else if (received.has(name)) {
      const pair = `${stream} to ${group}`;
      outcome.duplicates[pair] = (outcome.duplicates[pair] ?? 0) + 1;
    } else {
      received.add(name);
      const key = `${stream} ${n % KEYS}`;
      if (ORDERED_STREAMS.includes(stream) && n < (lastOfKey.get(key) ?? 0))
        outcome.outOfOrder.push(name);
      lastOfKey.set(key, Math.max(n, lastOfKey.get(key) ?? 0));
    }
  }
  return { ...outcome, lost: [...missing].filter((name) => !received.has(name)) };
}

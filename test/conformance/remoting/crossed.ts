/*
 * Crosses the protocols: RocketMQ's Java remoting client and its Node.js gRPC SDK share topics and
 * consumer groups on three replicas. `crossedSuite` starts it with the client version as argument.
 *
 * It sends each kind of message in both directions, with retries. Then a concurrent and an ordered
 * group move from remoting to gRPC members, and the leader is killed while they have both. It prints
 * `OK <topic>` for each topic that passed, and `DONE` at the end.
 */
import assert from 'node:assert/strict';
import { gzipSync } from 'node:zlib';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer } from '@raftmq/client';
import { startCluster, type Cluster } from '../../harness/index.js';
import { flags } from '../../integration/messaging/java-bodies.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';
import { say } from '../../say.js';
import { remotingJava, type ClientVersion, type Java } from './java.js';
import {
  remotingSide,
  contentOf,
  DELAY_MS,
  messageOf,
  v5Side,
  type Kind,
  type Seen,
  type Side,
} from './sides.js';

const KINDS: readonly Kind[] = ['normal', 'ordered', 'delayed', 'transactional'];
const MOVING: readonly Kind[] = ['normal', 'ordered'];
const COMPRESSIONS = ['lz4', 'zstd'] as const;
const COUNT = 40;
const NEVER = 1_000_000;

/** A topic and its consumer group, with the messages sent and delivered. */
class Stream {
  readonly name: string;
  readonly kind: Kind;
  readonly #sides: readonly Side[];
  readonly #sent: { readonly id: string; readonly atMs: number }[] = [];

  constructor(name: string, kind: Kind, sides: readonly Side[]) {
    this.name = name;
    this.kind = kind;
    this.#sides = sides;
  }

  get sentCount(): number {
    return this.#sent.length;
  }

  /** The deliveries of the messages numbered `from` and higher, oldest first. */
  seen(from = 0): Seen[] {
    const all = this.#sides.flatMap((side) => side.seen());
    return all
      .filter(({ topic, n }) => topic === this.name && n >= from)
      .sort((a, b) => a.atMs - b.atMs);
  }

  /** Sends `count` messages, and returns the number of the first. */
  async send(by: Pick<Side, 'send'>, count: number): Promise<number> {
    const from = this.sentCount;
    for (let n = from; n < from + count; n++) {
      const atMs = Date.now();
      this.#sent.push({ id: await by.send(this.name, this.kind, n), atMs });
    }
    return from;
  }

  /**
   * Waits until all messages are consumed, and checks each delivery.
   *
   * @returns the successful deliveries of the messages numbered `from` and higher
   */
  async consumed(from = 0): Promise<Seen[]> {
    const wanted = [...this.#sent.keys()].filter(
      (n) => this.kind !== 'transactional' || n % 2 === 0,
    );
    await waitFor(() => {
      const done = new Set(this.seen().flatMap(({ n, ok }) => (ok ? [n] : [])));
      return wanted.every((n) => done.has(n));
    }, `all of ${this.name} is consumed`);
    const done = new Set<number>();
    for (const { n, id, content, atMs, ok } of this.seen()) {
      const what = `message ${n} of ${this.name}`;
      assert(wanted.includes(n), `${what} was rolled back`);
      assert.equal(id, this.#sent[n]!.id, `${what} has another id`);
      assert.equal(content, contentOf(messageOf(n)), `${what} is not as it was sent`);
      if (this.kind === 'delayed')
        assert(atMs >= this.#sent[n]!.atMs + DELAY_MS - 100, `${what} is early`);
      if (this.kind === 'ordered') assert(n < 4 || done.has(n - 4), `${what} has overtaken`);
      if (ok) done.add(n);
    }
    return this.seen(from).filter(({ ok }) => ok);
  }
}

async function oneWay(stream: Stream, from: Pick<Side, 'send'>, to: Side): Promise<void> {
  await to.join(stream.name, stream.kind, 0);
  await stream.send(from, COUNT);
  const got = await stream.consumed();
  assert.equal(got.length, new Set(got.map(({ n }) => n)).size, `${stream.name}: some came twice`);
  const retried = got.filter(({ n }) => n % 10 === 3);
  assert(
    retried.every(({ attempt }) => attempt === 2),
    `${stream.name}: a retry is attempt 2`,
  );
  say(`OK ${stream.name}`);
}

/** @param killLeader resolves when every group that moves has called it, and the leader was killed */
async function move(
  stream: Stream,
  remoting: Side,
  v5: Side,
  killLeader: () => Promise<void>,
): Promise<void> {
  const { name, kind } = stream;
  const countAt = (got: readonly Seen[], { name: side }: Side): number =>
    got.filter((one) => one.side === side).length;
  const isShared = (got: readonly Seen[], count: number): boolean =>
    countAt(got, remoting) === count / 2 && countAt(got, v5) === count / 2;
  const round = async (count: number): Promise<Seen[]> =>
    stream.consumed(await stream.send(remoting, count));
  const settle = (): Promise<unknown> =>
    waitFor(async () => isShared(await round(8), 8), `each side of ${name} has two queues`);

  await remoting.join(name, kind, NEVER);
  await round(COUNT);
  await v5.join(name, kind, NEVER);
  await settle();
  const steady = await round(5 * COUNT);
  const story = steady.map(({ side, n }) => `${n}@${side}`).join(' ');
  assert(isShared(steady, 5 * COUNT), `${name}: each side has to get a half, once: ${story}`);
  await stream.send(remoting, COUNT);
  await killLeader();
  await round(COUNT);
  await settle();

  // Another remoting member fails some messages, and leaves before they are redelivered.
  await remoting.leave(name);
  if (kind === 'normal') {
    const from = stream.sentCount;
    await remoting.join(name, kind, from);
    const failed = await waitFor(async () => {
      await stream.send(remoting, 4);
      return stream.seen(from).find(({ ok }) => !ok);
    }, 'the remoting member fails');
    await remoting.leave(name);
    const isRetry = ({ side, n, attempt }: Seen): boolean =>
      side === v5.name && n === failed.n && attempt === 2;
    await waitFor(() => stream.seen(from).some(isRetry), 'the retry comes to version 5');
  }
  assert.equal(countAt(await round(COUNT), v5), COUNT, `${name}: version 5 has all queues`);
  await stream.consumed();
  say(`OK ${name}`);
}

async function play(java: Java, cluster: Cluster): Promise<boolean> {
  const admin = new AdminClient({ endpoints: cluster.endpoints });
  const names = new Map<string, Kind>([
    ...KINDS.flatMap((kind) => [
      [`${kind}-to-v5`, kind] as const,
      [`${kind}-to-remoting`, kind] as const,
    ]),
    ...MOVING.map((kind) => [`${kind}-moving`, kind] as const),
    ['gzip-to-remoting', 'normal'],
    ...COMPRESSIONS.map((type) => [`${type}-to-v5`, 'normal'] as const),
  ]);
  for (const [name, kind] of names) {
    await admin.topics.create({ name, type: 'MIXED', queues: 4, permission: 6 });
    await admin.consumerGroups.create({ name, fifo: kind === 'ordered', maxAttempts: 5 });
  }
  admin.close();
  const leader = await cluster.leader();
  const program = java(cluster.nameserver.grpc, 'Crossed');
  const remoting = remotingSide(program);
  // The official SDK has no way to compress what it sends.
  const compressor = new Producer({ endpoints: cluster.endpoints });
  const sendCompressed: Side['send'] = async (topic, _, n) => {
    const { own, body, ...rest } = messageOf(n);
    const messageId = String(n).padStart(34, '0');
    const original = { messageId, bornTimestampMs: Date.now(), bornHost: 'compressor', gzip: true };
    await compressor.send({
      ...rest,
      topic,
      body: gzipSync(body),
      properties: { n: String(n), own },
      original,
    });
    return messageId;
  };
  try {
    await compressor.start();
    const v5 = await v5Side(cluster.node((leader.id + 1) % 3).grpc, [...names.keys()]);
    const stream = (name: string): Stream => new Stream(name, names.get(name)!, [remoting, v5]);
    await Promise.all([
      ...KINDS.map((kind) => oneWay(stream(`${kind}-to-v5`), remoting, v5)),
      ...KINDS.map((kind) => oneWay(stream(`${kind}-to-remoting`), v5, remoting)),
      oneWay(stream('gzip-to-remoting'), { send: sendCompressed }, remoting),
      ...COMPRESSIONS.map((type) => oneWay(stream(`${type}-to-v5`), remoting, v5)),
    ]);
    const reader = new TestRemotingClient(cluster.node(leader.id).grpc);
    for (const type of COMPRESSIONS) {
      const [first] = await reader.pull(`${type}-to-v5`, { consumerGroup: 'stored' });
      assert.equal(first!.sysFlag, flags[type], `the producer did not use ${type}`);
    }
    reader.socket.destroy();
    let waiting = 0;
    let isKilled = false;
    const killLeader = async (): Promise<void> => {
      if (++waiting < MOVING.length) {
        await waitFor(() => isKilled, 'the leader is killed');
        return;
      }
      await (await cluster.leader()).kill();
      isKilled = true;
    };
    await Promise.all(
      MOVING.map((kind) => move(stream(`${kind}-moving`), remoting, v5, killLeader)),
    );
    return true;
  } catch (error) {
    say(`FAILED ${(error as Error).stack}\n${await cluster.run('raft', 'status')}`);
    return false;
  } finally {
    program.kill();
    await compressor.close();
  }
}

async function main(): Promise<void> {
  const java = remotingJava(process.argv[2] as ClientVersion);
  const cluster = await startCluster({
    dev: true,
    settings: { transactionCheckFirstMs: '3s', transactionCheckIntervalMs: '3s' },
  });
  const ok = await play(java, cluster).finally(() => cluster.stop());
  if (ok) say('DONE');
  // The SDK's clients would keep reconnecting to the stopped cluster.
  process.exit(ok ? 0 : 1);
}

void main();

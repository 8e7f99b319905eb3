import { errorText, isMqError, MqError } from '@raftmq/base';
import { checkGroupName, checkTopicName, groupOfGroupTopic, READ_WRITE } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { queuesOf, readCatalog, typeOf, type Catalog, type TopicEntry } from './catalog.js';
import { RemotingBroker, type Queue } from './remoting-broker.js';
import { QueueCopy, type Pair } from './queue-copy.js';
import { hasMembers, unfinishedAt } from './unfinished.js';

/** Of one broker group. */
const QUEUES_AT_ONCE = 16;
const RETRIES_MAX = 999;

export interface MigrationOptions {
  /** NameServers of the old cluster, and of the new one: `host:port`. */
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Topics and consumer groups that stay behind. */
  readonly except: readonly string[];
}

/** What one round found. */
export interface MigrationRound {
  /** Messages: in this round, and left for the next. */
  copied: number;
  lag: number;
  /** Offsets of consumer groups that were carried over. */
  offsets: number;
  /** What else keeps applications from switching, as sentences. */
  readonly obstacles: Set<string>;
}

/** Copies a cluster of Apache RocketMQ into one of RaftMQ, queue for queue; docs/migration.md. It only reads the old one. */
export class Migration {
  readonly #options: MigrationOptions;
  readonly #client = new RemotingClient();
  readonly #copies = new Map<string, QueueCopy>();
  #isChecked = false;

  constructor(options: MigrationOptions) {
    this.#options = options;
  }

  /** Looks at everything once. @throws MqError CONFIG_INVALID; what may pass is among the obstacles */
  async round(): Promise<MigrationRound> {
    const round: MigrationRound = { copied: 0, lag: 0, offsets: 0, obstacles: new Set() };
    await attempt(round, async () => {
      const pairs = await this.#pairs();
      const catalogs = await Promise.all(pairs.map(({ from }) => readCatalog(from)));
      await Promise.all(
        pairs.map((pair, i) =>
          attempt(round, () => this.#copy(round, pair, catalogs[i]!, catalogs)),
        ),
      );
    });
    return round;
  }

  /** A round that is under way ends at once, and what it returns says nothing. */
  close(): void {
    this.#client.close();
  }

  /** Equal names also show an old broker that is down, which its NameServers forget. */
  async #pairs(): Promise<Pair[]> {
    const from = await RemotingBroker.find(this.#client, this.#options.from);
    const to = await RemotingBroker.find(this.#client, this.#options.to);
    const [old, fresh] = [from, to].map((all) => all.map(({ name }) => name).join(', ') || 'none');
    if (old !== fresh || from.length === 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        `the broker groups that run are ${old} in the old cluster and ${fresh} in the new one: start the same in both (--broker-group NAME)`,
      );
    if (!this.#isChecked) {
      const { table } = await to[0]!.json<{ table: Record<string, string> }>(
        'GET_BROKER_RUNTIME_INFO',
      );
      if (table['brokerVersionDesc'] !== 'RaftMQ')
        throw new MqError(
          'CONFIG_INVALID',
          '--to is no cluster of RaftMQ: are --from and --to the wrong way round?',
        );
      this.#isChecked = true;
    }
    return from.map((broker, i) => ({ from: broker, to: to[i]! }));
  }

  async #copy(
    round: MigrationRound,
    pair: Pair,
    old: Catalog,
    all: readonly Catalog[],
  ): Promise<void> {
    const { from, to } = pair;
    const isWanted = (name: string): boolean =>
      !this.#options.except.some((left) => left === name || left === groupOfGroupTopic(name));
    // Before the queues: what has ceased to wait is in one of them.
    for (const sentence of await unfinishedAt(from, old, isWanted)) round.obstacles.add(sentence);
    const made = await readCatalog(to);
    const groups = new Set<string>();
    for (const [name, group] of old.groups) {
      if (!isWanted(name)) continue;
      await attempt(round, async () => {
        needLegal(name, checkGroupName);
        const body = Buffer.from(
          JSON.stringify({ ...group, retryMaxTimes: Math.min(group.retryMaxTimes, RETRIES_MAX) }),
        );
        if (!made.groups.has(name))
          await to.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { body });
        groups.add(name);
        if (await hasMembers(from, name))
          round.obstacles.add(`consumers of ${name} are connected to the old cluster`);
      });
    }
    const turns: (() => Promise<void>)[] = [];
    for (const [topic, entry] of old.topics) {
      if (!isWanted(topic)) continue;
      await attempt(round, async () => {
        const group = groupOfGroupTopic(topic);
        if (group === null) needLegal(topic, checkTopicName);
        else needLegal(group, checkGroupName);
        // RaftMQ gives a topic as many queues in each broker group.
        const queues = Math.max(...all.map(({ topics }) => queuesOf(topics.get(topic))));
        await makeTopic(to, entry, queues, made.topics.get(topic));
        const readers = (await from.readersOf(topic)).filter((name) => groups.has(name));
        for (let queueId = 0; queueId < queuesOf(entry); queueId++) {
          const copy = this.#copyOf(from, { topic, queueId });
          turns.push(() => takeTurn(round, pair, copy, entry, readers));
        }
      });
    }
    const next = turns.values();
    const work = async (): Promise<void> => {
      for (const turn of next) await attempt(round, turn);
    };
    await Promise.all(Array.from({ length: QUEUES_AT_ONCE }, work));
  }

  #copyOf({ name }: RemotingBroker, queue: Queue): QueueCopy {
    const key = `${name}/${queue.topic}/${queue.queueId}`;
    if (!this.#copies.has(key)) this.#copies.set(key, new QueueCopy(queue));
    return this.#copies.get(key)!;
  }
}

/** @throws MqError UNSUPPORTED for a name that RaftMQ does not take */
function needLegal(name: string, check: (name: string) => void): void {
  try {
    check(name);
  } catch (error) {
    throw new MqError(
      'UNSUPPORTED',
      `${name} cannot be copied (${errorText(error)}): add --except ${name}`,
    );
  }
}

async function makeTopic(
  to: RemotingBroker,
  entry: TopicEntry,
  queues: number,
  made: TopicEntry | undefined,
): Promise<void> {
  const { topicName: topic } = entry;
  const type = typeOf(made ?? entry);
  if (type === 'LITE' || type === 'PRIORITY')
    throw new MqError(
      'UNSUPPORTED',
      `topics of type ${type} cannot be copied: add --except ${topic}`,
    );
  if ((made?.writeQueueNums ?? 0) >= queues) return;
  await to.call('UPDATE_AND_CREATE_TOPIC', {
    topic,
    writeQueueNums: queues,
    perm: READ_WRITE,
    attributes: groupOfGroupTopic(topic) === null ? `+message.type=${type}` : '',
  });
}

async function takeTurn(
  round: MigrationRound,
  pair: Pair,
  copy: QueueCopy,
  entry: TopicEntry,
  readers: readonly string[],
): Promise<void> {
  const { copied, lag } = await copy.turn(pair);
  round.copied += copied;
  round.lag += lag;
  for (const group of readers) {
    const { hasMoved, backlog } = await copy.carry(pair, group);
    if (hasMoved) round.offsets++;
    // Message groups have other queues in RaftMQ: their next messages would overtake.
    if (backlog > 0 && typeOf(entry) === 'FIFO')
      round.obstacles.add(
        `${group} has to consume the FIFO topic ${entry.topicName} to its end in the old cluster`,
      );
  }
}

/** A failure keeps nothing else from being copied, and the next round tries again. */
async function attempt({ obstacles }: MigrationRound, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!isMqError(error) || error.code === 'CONFIG_INVALID') throw error;
    obstacles.add(error.message);
  }
}

/*
 * Migration from Apache RocketMQ: reads topics, consumer groups, offsets and messages over the
 * remoting protocol, and stores exact copies. The old cluster is only read. `commands/migrate-copy.ts` is
 * the caller; see docs/operate/migration.md.
 *
 * Invariants: a round reads everything again from both clusters, so it resumes after any failure and
 * trusts no earlier result. Whatever stays in the old cluster is an obstacle, unless it is excepted.
 */
import pMap from 'p-map';
import { isMqError, MqError } from '@raftmq/base';
import { AdminClient } from '@raftmq/client';
import { groupOfGroupTopic } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { type Security } from '../connection.js';
import { TopicCopy } from '../copy/topic-copy.js';
import { describeExample, describeFinding } from '../verify/report.js';
import { Verifier } from '../verify/verifier.js';
import { isToolGroup, leftBehind, queuesOf, readCatalog, typeOf, type Catalog } from './catalog.js';
import { uncopiedOfGroup, uncopiedOfTopic } from './copied-fields.js';
import { makeGroup, makeTopic } from './definitions.js';
import { QueueCopy, type Pair } from './queue-copy.js';
import { RemotingBroker } from './remoting-broker.js';
import { rocketMqSource, type TopicPart } from './rocketmq-source.js';
import { hasMembers, unfinishedAt, unreadableAt } from './unfinished.js';

const COPY_NAME = 'migrate';
const QUEUES_AT_ONCE = 32;

export interface MigrationOptions {
  /** NameServers of the old cluster, and of the new one: `host:port`. */
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Default: no credentials and no TLS. */
  readonly security?: { readonly from: Security; readonly to: Security };
  /** Topics, consumer groups and old broker groups to skip. */
  readonly except: readonly string[];
  /** Topics in which messages may be missing because the old cluster deleted them too early. */
  readonly acceptGaps?: readonly string[];
  /** The `UNREADABLE_STORES` of the old cluster that the operator has declared empty. */
  readonly drained?: readonly string[];
}

/** What one round found. */
export interface MigrationRound {
  /** Messages copied in this round; `lag` counts those that remain. */
  copied: number;
  lag: number;
  /** Consumer offsets that changed in this round. */
  offsets: number;
  /** Other reasons why switching is not safe yet, one sentence each. */
  readonly obstacles: Set<string>;
  /** Settings that the new cluster does not get, one phrase for each topic or consumer group. */
  readonly notCopied: Set<string>;
}

/** A topic on one pair of broker groups, after it was created in the new cluster. */
interface Part extends TopicPart, Pair {
  readonly isFifo: boolean;
}

/** Copies an Apache RocketMQ cluster into a RaftMQ cluster, one round at a time. */
export class Migration {
  readonly #options: MigrationOptions;
  readonly #client: RemotingClient;
  readonly #oldClient: RemotingClient;
  readonly #admin: AdminClient;
  readonly #oldAdmin: AdminClient;
  readonly #closing = new AbortController();
  /** Every old broker that was ever registered. This memory can only add an obstacle. */
  readonly #oldBrokers = new Set<string>();

  constructor(options: MigrationOptions) {
    this.#options = options;
    const { from, to } = options.security ?? {};
    this.#client = new RemotingClient(to);
    this.#oldClient = new RemotingClient(from);
    this.#admin = new AdminClient({ ...to, namesrv: options.to.join(';') });
    this.#oldAdmin = new AdminClient({ ...from, namesrv: options.from.join(';') });
  }

  /**
   * Syncs every queue once. Transient errors are returned as obstacles.
   *
   * @throws MqError CONFIG_INVALID
   */
  async round(): Promise<MigrationRound> {
    const round = newRound();
    await attempt(round, async () => {
      const topics = await this.#prepare(round);
      const groups = await this.#admin.copies.describe({ withOffsets: true, confirmed: true });
      const tasks: (() => Promise<void>)[] = [];
      for (const [topic, parts] of topics)
        await attempt(round, () => {
          const copy = new TopicCopy(this.#admin, { name: COPY_NAME, topic }, groups);
          if (copy.foreignCount > 0) throw foreignMessages(topic);
          for (const part of parts)
            for (let queueId = 0; queueId < part.queues; queueId++)
              tasks.push(() => this.#syncQueue(round, copy, part, queueId));
        });
      await pMap(tasks, (task) => attempt(round, task), { concurrency: QUEUES_AT_ONCE });
    });
    return round;
  }

  /**
   * Reads every message in both clusters and compares them.
   *
   * @returns the number of messages compared, and a sentence for each kind of disagreement
   * @throws MqError CONFIG_INVALID
   */
  async verify(
    onProgress: (line: string) => void,
  ): Promise<{ readonly compared: number; readonly obstacles: ReadonlySet<string> }> {
    const round = newRound();
    const { signal } = this.#closing;
    const verifier = new Verifier({ admin: this.#admin, copyName: COPY_NAME, signal, onProgress });
    await attempt(round, async () => {
      for (const [topic, parts] of await this.#prepare(round))
        await verifier.verify(topic, (copy) => rocketMqSource(copy, parts));
    });
    const { compared, findings } = verifier.report;
    for (const finding of findings)
      if (finding.kind !== 'never-copied' || !this.#acceptsGap(finding.topic))
        round.obstacles.add(
          `${describeFinding(finding)} (${describeExample(finding.examples[0]!)})`,
        );
    return { compared, obstacles: round.obstacles };
  }

  /** Aborts the round in progress, whose result must then be ignored. */
  close(): void {
    this.#closing.abort();
    this.#client.close();
    this.#oldClient.close();
    this.#admin.close();
    this.#oldAdmin.close();
  }

  /** Creates the consumer groups and topics in the new cluster, and returns the topics to copy. */
  async #prepare(round: MigrationRound): Promise<ReadonlyMap<string, readonly Part[]>> {
    const pairs = await this.#pairs();
    const catalogs = await Promise.all(pairs.map(({ from }) => readCatalog(from)));
    const topics = new Map<string, Part[]>();
    const prepare = async (pair: Pair, old: Catalog): Promise<void> => {
      const { from, to } = pair;
      for (const sentence of await unreadableAt(from, this.#options.drained ?? []))
        round.obstacles.add(sentence);
      // Check before copying: a message that becomes due meanwhile is then in a copied queue.
      const { pending, uncopied } = await unfinishedAt(from, old, this.#isWanted, this.#oldAdmin);
      for (const sentence of [...pending, ...uncopied]) round.obstacles.add(sentence);
      const existing = await readCatalog(to);
      const groups = new Set<string>();
      for (const [name, group] of old.groups) {
        if (!this.#isWanted(name)) continue;
        await attempt(round, async () => {
          await makeGroup(to, group, existing);
          noteUncopied(round, `consumer group ${name}`, uncopiedOfGroup(group));
          groups.add(name);
          if (await hasMembers(from, name))
            round.obstacles.add(`consumers of ${name} are connected to the old cluster`);
        });
      }
      for (const [topic, entry] of old.topics) {
        const owner = groupOfGroupTopic(topic);
        if (!this.#isWanted(topic) || (owner !== null && !groups.has(owner))) continue;
        await attempt(round, async () => {
          // In RaftMQ, a topic has the same number of queues in every broker group.
          const queues = Math.max(...catalogs.map((one) => queuesOf(one.topics.get(topic))));
          await makeTopic(to, entry, queues, existing.topics.get(topic));
          if (owner === null) noteUncopied(round, `topic ${topic}`, uncopiedOfTopic(entry));
          const all = (await from.readersOf(topic)).filter(this.#isWanted);
          for (const name of all.filter((one) => !old.groups.has(one) && !isToolGroup(one)))
            round.obstacles.add(
              leftBehind(`the offsets of ${name}`, name, 'the group is deleted or reserved'),
            );
          const readers = all.filter((name) => groups.has(name));
          const part = {
            ...pair,
            queues: queuesOf(entry),
            readers,
            isFifo: typeOf(entry) === 'FIFO',
          };
          topics.set(topic, [...(topics.get(topic) ?? []), part]);
        });
      }
    };
    await Promise.all(pairs.map((pair, i) => attempt(round, () => prepare(pair, catalogs[i]!))));
    return topics;
  }

  /**
   * Pairs brokers by name. This also detects an old broker that is down and no longer registered.
   */
  async #pairs(): Promise<Pair[]> {
    // Each broker has a topic with its own name, so a bare name never means the broker.
    const from = (await RemotingBroker.find(this.#oldClient, this.#options.from)).filter(
      ({ name }) => !this.#options.except.includes(`broker:${name}`),
    );
    const to = await RemotingBroker.find(this.#client, this.#options.to);
    const [old, fresh] = [from, to].map((all) => all.map(({ name }) => name).join(', ') || 'none');
    for (const { name } of from) this.#oldBrokers.add(name);
    if (old !== fresh || from.length === 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        `the running broker groups are ${old} in the old cluster and ${fresh} in the new one: start the same in both (--broker-group NAME)`,
      );
    const gone = [...this.#oldBrokers].filter((name) => from.every((one) => one.name !== name));
    if (gone.length > 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        `${gone.join(', ')} has left the old cluster: start it, or restart this command if it was removed on purpose`,
      );
    const { table } = await to[0]!.query('GET_BROKER_RUNTIME_INFO');
    if (table['brokerVersionDesc'] !== 'RaftMQ')
      throw new MqError(
        'CONFIG_INVALID',
        '--to is not a RaftMQ cluster; check that --from and --to are not swapped',
      );
    return from.map((broker, i) => ({ from: broker, to: to[i]! }));
  }

  readonly #isWanted = (name: string): boolean =>
    !this.#options.except.some((left) => left === name || left === groupOfGroupTopic(name));

  #acceptsGap(topic: string): boolean {
    return this.#options.acceptGaps?.includes(topic) === true;
  }

  async #syncQueue(
    round: MigrationRound,
    copy: TopicCopy,
    part: Part,
    queueId: number,
  ): Promise<void> {
    const { topic } = copy;
    const queue = new QueueCopy(this.#admin, copy, part, queueId);
    const { copied, lag, lost } = await queue.copyMessages();
    round.copied += copied;
    round.lag += lag;
    if (lost > 0 && !this.#acceptsGap(topic))
      round.obstacles.add(
        `queue ${queueId} of ${topic} at ${part.from.name} lacks ${lost} messages that the old cluster deleted before they were copied: add --accept-gap ${topic}`,
      );
    for (const group of part.readers) {
      const { hasMoved, backlog } = await queue.syncOffset(group);
      if (hasMoved) round.offsets++;
      // RaftMQ maps message groups to different queues, so new messages could overtake.
      if (backlog > 0 && part.isFifo)
        round.obstacles.add(
          `${group} has to consume the FIFO topic ${topic} to its end in the old cluster`,
        );
    }
  }
}

function newRound(): MigrationRound {
  return { copied: 0, lag: 0, offsets: 0, obstacles: new Set(), notCopied: new Set() };
}

function noteUncopied(round: MigrationRound, owner: string, settings: readonly string[]): void {
  if (settings.length > 0) round.notCopied.add(`${settings.join(', ')} of ${owner}`);
}

function foreignMessages(topic: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `${topic} has messages in the new cluster that are not copies: delete the topic there if they are not needed, or add --except ${topic}`,
  );
}

/** Records a failure as an obstacle, so that other work continues and the next round retries. */
async function attempt(
  { obstacles }: MigrationRound,
  work: () => Promise<void> | void,
): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!isMqError(error) || error.code === 'CONFIG_INVALID') throw error;
    obstacles.add(error.message);
  }
}

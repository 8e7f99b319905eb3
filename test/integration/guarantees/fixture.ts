/*
 * The topic and the clients of one check in one cell. Checks name messages by their bodies, such as
 * `x1 y1 x2`. The letter decides the message group, the lite topic or the priority.
 */
import { randomBytes } from 'node:crypto';
import { expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type ConsumerGroupInfo, type DeadLetterInfo } from '@raftmq/client';
import { READ_WRITE, type TopicType } from '@raftmq/protocol';
import { type Protocol } from '../../harness/messaging.js';
import { type Cell } from './cells.js';
import {
  type Client,
  type Content,
  type Delivery,
  type Member,
  type Message,
  type Receipt,
  type Send,
  type Topic,
} from './client.js';
import { grpcClient } from './grpc-client.js';
import { remotingClient } from './remoting-client.js';
import { type Scenario } from './scenario.js';

const LETTERS = ['x', 'y', 'z'];
const TOPIC_TYPES: Record<Cell['type'], TopicType> = {
  normal: 'NORMAL',
  FIFO: 'FIFO',
  delayed: 'DELAY',
  transactional: 'TRANSACTION',
  lite: 'LITE',
  priority: 'PRIORITY',
};
/** The messages that retention deletes, so that the queues no longer start at offset 0. */
const EXPIRING = 'x0 y0';
const BATCH_MESSAGES = 3;
const SHORT_DELAY_MS = 100;
/** Short enough that a failure in every stage is reported before the cluster's time limit. */
const TIMEOUT_MS = 60_000;

interface SendOptions extends Pick<Message, 'isChecked'> {
  readonly delayMs?: number;
  readonly protocol?: Protocol;
}

interface MemberOptions {
  readonly tags?: string;
  readonly protocol?: Protocol;
}

const listOf = (bodies: string): string[] => bodies.split(' ').filter(Boolean);

function contentOf({ messageId, body, tag, keys, note }: Content): Content {
  return { messageId, body, tag, keys, note };
}

export function until<T>(what: string, read: Parameters<typeof waitFor<T>>[0]): Promise<T> {
  return waitFor(read, what, TIMEOUT_MS);
}

export class Fixture {
  readonly cell: Cell;
  readonly topic: Topic;
  readonly admin: AdminClient;
  /** The client of the cell's protocol. */
  readonly client: Client;
  readonly #scenario: Scenario;
  readonly #clients: Record<Protocol, Client>;
  readonly #sent = new Map<string, Content>();
  #requests = 0;

  private constructor(scenario: Scenario, cell: Cell, name: string) {
    const topic = { name, queues: 2, liteTopics: cell.type === 'lite' ? LETTERS : [] };
    this.cell = cell;
    this.topic = topic;
    this.admin = scenario.cluster.admin;
    this.#scenario = scenario;
    this.#clients = {
      gRPC: grpcClient(scenario, topic),
      remoting: remotingClient(scenario, topic),
    };
    this.client = this.#clients[cell.protocol];
  }

  static async create(scenario: Scenario, cell: Cell, name: string): Promise<Fixture> {
    const fixture = new Fixture(scenario, cell, name);
    await fixture.putTopic();
    if (cell.event === 'retention') await fixture.publish(EXPIRING);
    return fixture;
  }

  async putTopic(queues = this.topic.queues): Promise<void> {
    const { name } = Object.assign(this.topic, { queues });
    const type = TOPIC_TYPES[this.cell.type];
    await this.admin.topics.createOrUpdate({ name, type, queues, permission: READ_WRITE });
  }

  /** The requests that send these messages. They take turns among broker groups and queues. */
  requests(bodies: string, options: SendOptions = {}): Send[] {
    const { groups } = this.#scenario.cluster;
    const isBatch = this.cell.sending === 'batch';
    const isRemoting = (options.protocol ?? this.cell.protocol) === 'remoting';
    const batches: Message[][] = [];
    for (const body of listOf(bodies)) {
      // A remoting batch goes to one queue, so it has only one letter.
      const batch = batches.findLast(([first]) => !isRemoting || first!.body[0] === body[0]);
      const message = this.#message(body, options);
      if (isBatch && batch !== undefined && batch.length < BATCH_MESSAGES) batch.push(message);
      else batches.push([message]);
    }
    return batches.map((messages) => {
      const { messageGroup } = messages[0]!;
      const turn = isRemoting && messageGroup ? LETTERS.indexOf(messageGroup) : ++this.#requests;
      const queueId = Math.floor(turn / groups.length) % this.topic.queues;
      return { brokerGroup: groups[turn % groups.length]!, queueId, isBatch, messages };
    });
  }

  /** Sends messages, and leaves their transactions undecided. The receipts are sorted by body. */
  async send(what: string | readonly Send[], options: SendOptions = {}): Promise<Receipt[]> {
    const client = this.#clients[options.protocol ?? this.cell.protocol];
    const receipts = [];
    for (const request of typeof what === 'string' ? this.requests(what, options) : what)
      receipts.push(...(await client.send(request)));
    return receipts.sort((a, b) => a.message.body.localeCompare(b.message.body));
  }

  /** Sends new messages, and returns when they are in their queues: committed, or due. */
  async publish(what: string | readonly Send[], options: SendOptions = {}): Promise<Receipt[]> {
    const before = this.cell.type === 'delayed' ? await this.#queued() : null;
    const receipts = await this.send(what, options);
    await this.commit(receipts);
    if (before !== null)
      await until(
        'messages are due',
        async () => (await this.#queued()) >= before + receipts.length,
      );
    return receipts;
  }

  /** Commits the messages if they are transactional. */
  async commit(receipts: readonly Receipt[]): Promise<void> {
    for (const receipt of receipts) if (receipt.message.isTransactional) await receipt.commit();
  }

  /** Creates a consumer group unless it exists, and adds a member. */
  async consumer(
    suffix = 'main',
    options: MemberOptions & Partial<ConsumerGroupInfo> = {},
  ): Promise<Consumer> {
    const { tags = '*', protocol = this.cell.protocol, ...config } = options;
    const name = `${this.topic.name}-${suffix}`;
    const fifo = this.cell.type === 'FIFO';
    const retryPolicy = { kind: 'list', waitsMs: [10] } as const;
    await this.admin.consumerGroups.create({ name, fifo, maxAttempts: 3, retryPolicy, ...config });
    const member = this.#clients[protocol].member(name, tags);
    await member.subscribe();
    return new Consumer(name, { ...member, poll: () => this.#poll(member) });
  }

  async deadLetters({ group }: Consumer): Promise<readonly DeadLetterInfo[]> {
    const { letters, missing } = await this.admin.deadLetters.page({ consumerGroup: group });
    expect(missing).toEqual([]);
    return letters;
  }

  /** Waits for the group's only dead letter. Nothing may be delivered meanwhile. */
  async deadLetter(consumer: Consumer): Promise<DeadLetterInfo> {
    return until('a dead letter', async () => {
      await consumer.receives('');
      const [letter, ...others] = await this.deadLetters(consumer);
      expect(others).toEqual([]);
      return letter;
    });
  }

  /** Compares every delivery with what was sent, and hides the messages that will expire. */
  async #poll(member: Member): Promise<Delivery[]> {
    const polled = await member.poll();
    const kept = [];
    for (const delivery of polled) {
      expect(contentOf(delivery)).toEqual(this.#sent.get(delivery.body));
      if (EXPIRING.includes(delivery.body) && !this.#scenario.isAfterEvent) await delivery.ack();
      else kept.push(delivery);
    }
    return kept.length === 0 && polled.length > 0 ? this.#poll(member) : kept;
  }

  #message(body: string, { delayMs = SHORT_DELAY_MS, isChecked = false }: SendOptions): Message {
    const { type } = this.cell;
    const letter = body[0]!;
    const messageId = randomBytes(16).toString('hex').toUpperCase();
    const content = { messageId, body, tag: body, keys: [body, 'all'], note: `订单 ${body}` };
    const bornTimestampMs = this.#scenario.clock.wallMs();
    this.#sent.set(body, content);
    return {
      ...content,
      bornTimestampMs,
      isChecked,
      isTransactional: type === 'transactional',
      ...(type === 'FIFO' && { messageGroup: letter }),
      ...(type === 'delayed' && { deliveryTimestampMs: bornTimestampMs + delayMs }),
      ...(type === 'lite' && { liteTopic: letter }),
      ...(type === 'priority' && { priority: LETTERS.indexOf(letter) }),
    };
  }

  async #queued(): Promise<number> {
    const shares = await this.admin.topics.describe(this.topic.name);
    return shares.flatMap(({ queues }) => queues).reduce((sum, one) => sum + one.maxOffset, 0);
  }
}

class Consumer {
  readonly group: string;
  readonly member: Member;

  constructor(group: string, member: Member) {
    this.group = group;
    this.member = member;
  }

  /**
   * Expects exactly these messages, and then an empty poll.
   * @param held the messages among them that are not acknowledged
   * @returns the deliveries, in their order
   */
  async receives(bodies: string, held = ''): Promise<Delivery[]> {
    const expected = listOf(bodies);
    const deliveries: Delivery[] = [];
    const received = () => deliveries.map(({ body }) => body).sort();
    await until(bodies, async () => {
      for (let polled; (polled = await this.member.poll()).length > 0;) {
        if (deliveries.push(...polled) > expected.length) break;
        for (const delivery of polled) if (!held.includes(delivery.body)) await delivery.ack();
      }
      return deliveries.length >= expected.length;
    }).catch((cause: unknown) => {
      throw new Error(`${this.group} received "${received().join(' ')}", then: ${String(cause)}`);
    });
    expect(received()).toEqual(expected.sort());
    return deliveries;
  }

  /** Like {@link receives}, and returns the last of `bodies` without acknowledging it. */
  async holdsLast(bodies: string): Promise<Delivery> {
    const last = listOf(bodies).at(-1)!;
    return (await this.receives(bodies, last)).find(({ body }) => body === last)!;
  }

  /** Like {@link receives}, and expects the given order within each letter. */
  async receivesInOrder(bodies: string): Promise<void> {
    const byLetter = (list: string[]) => list.sort((a, b) => a[0]!.localeCompare(b[0]!));
    const received = (await this.receives(bodies)).map(({ body }) => body);
    expect(byLetter(received)).toEqual(byLetter(listOf(bodies)));
  }
}

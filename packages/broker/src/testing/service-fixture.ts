import {
  defaultsOf,
  FORMAT_VERSION_MAX,
  isMqError,
  silentLogger,
  type MqError,
  type ShareUser,
} from '@raftmq/base';
import { type ArchiveReader } from '@raftmq/broker-store';
import { ALL_MESSAGES, storedBody } from '@raftmq/protocol';
import { type PublishMessage, type ReceiveRequest } from '../messaging.js';
import { type RecentSends } from '../state/recent-sends.js';
import { openBrokerState } from '../state/recovery.js';
import {
  ManualClock,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from './single-node.js';
import { type BrokerStateMachine } from '../state/state-machine.js';
import { topicAgePolicy, type AgePolicy } from '../leader/retention/age-policy.js';
import { MessagingService } from '../leader/messaging-service.js';
import { QUEUES_FOUND_MS } from '../leader/reassignment/group-reassignment.js';
import { type ClusterDeletions } from '../leader/metadata/cluster-deletions.js';
import { messagingServiceSettings, type MessagingServiceSettings } from '../leader/settings.js';

/*
 * Test fixture: a messaging service over one node that commits at once, in memory. Imported by
 * tests only.
 */

const settings: MessagingServiceSettings = {
  ...defaultsOf(messagingServiceSettings),
  autoCreateGroup: true,
  groupMaxAttempts: 17,
  groupConsumeFrom: 'first',
  maxOpenMessages: 1_000,
  maxPollersPerQueue: 8,
  maxPollers: 12,
  queueLockWaitMs: 1_000,
};

type Overrides = Partial<MessagingServiceSettings & { archive: ArchiveReader }>;

/** A message as a test looks at it. */
export interface SeenMessage {
  readonly body: string;
  readonly handle: string;
  readonly attempt: number;
}

/** The service with short words for what tests do with it; topic `T` unless told otherwise. */
export class ServiceFixture {
  readonly clock: ManualClock;
  readonly node: SingleNode;
  readonly consumeQueues: MemoryConsumeQueueStore;
  readonly state: BrokerStateMachine;
  readonly service: MessagingService;
  isDiskFull = false;
  agePolicy = (): AgePolicy => topicAgePolicy(this.clock);
  /** What a majority says when it is asked whether this replica still leads. */
  confirmLeading: () => Promise<unknown> = () => Promise.resolve();
  metadataRefusal: () => MqError | null = () => null;
  clusterDeletions: ClusterDeletions | null = null;
  admitsRecord: (user: ShareUser) => boolean = () => true;

  private constructor(
    clock: ManualClock,
    node: SingleNode,
    consumeQueues: MemoryConsumeQueueStore,
    state: BrokerStateMachine,
    { archive, ...overrides }: Overrides,
  ) {
    this.clock = clock;
    this.node = node;
    this.consumeQueues = consumeQueues;
    this.state = state;
    this.service = new MessagingService({
      state,
      proposer: node,
      consumeQueues,
      log: node.log,
      ...(archive && { archive }),
      clock,
      logger: silentLogger,
      settings: { ...settings, ...overrides },
      brokerGroup: 'broker-a',
      isDiskFull: () => this.isDiskFull,
      agePolicy: () => this.agePolicy(),
      confirmLeading: () => this.confirmLeading(),
      metadataRefusal: () => this.metadataRefusal(),
      clusterDeletions: () => this.clusterDeletions,
      admitsRecord: (user) => this.admitsRecord(user),
      randomBytes: (sizeBytes) => Buffer.alloc(sizeBytes, 7),
    });
  }

  /** A service that leads. */
  static async start({
    initialFormatVersion = FORMAT_VERSION_MAX,
    recentSends,
    ...overrides
  }: Partial<
    Overrides & { initialFormatVersion: number; recentSends: RecentSends }
  > = {}): Promise<ServiceFixture> {
    const clock = new ManualClock();
    const node = new SingleNode(clock);
    const consumeQueues = new MemoryConsumeQueueStore();
    const state = await openState(node, consumeQueues, undefined, recentSends);
    node.machines.push(state);
    const fixture = await new ServiceFixture(clock, node, consumeQueues, state, overrides).#lead();
    await fixture.service.format.raise(initialFormatVersion);
    return fixture;
  }

  /** The service of the next leader, whose log lacks the last `lostCount` entries of this one. */
  async successor(lostCount = 0): Promise<ServiceFixture> {
    await settle();
    this.service.stop();
    const node = new SingleNode(this.clock);
    const consumeQueues = new MemoryConsumeQueueStore();
    const state = await openState(node, consumeQueues);
    await node.log.append(this.node.log.read(1, this.node.log.lastIndex - lostCount));
    for (const entry of node.log.entries) state.apply(entry, null);
    node.machines.push(state);
    await this.clock.advance(1);
    const successor = new ServiceFixture(this.clock, node, consumeQueues, state, {});
    node.beginTerm(lostCount > 0);
    return successor.#lead();
  }

  async #lead(): Promise<this> {
    this.state.roleChanged({ role: 'leader', term: 1, leaderId: 0, writable: true });
    await settle();
    return this;
  }

  async send(...bodies: readonly string[]): Promise<void> {
    await this.sendTagged(...bodies.map((body) => [body, null] as const));
  }

  async sendTagged(
    ...messages: readonly (readonly [body: string, tag: string | null])[]
  ): Promise<void> {
    for (const [body, tag] of messages) await this.publish(testMessage(body, { tag }));
  }

  async publish(message: PublishMessage, topic = 'T'): Promise<void> {
    await this.service.sends.send(topic, [message]);
  }

  async receive(fields: Partial<ReceiveRequest> = {}): Promise<readonly SeenMessage[]> {
    const messages = await this.service.consumers.receive(testReceive(fields));
    return messages.map((message) => ({
      body: storedBody(message.record).toString(),
      handle: message.receiptHandle,
      attempt: message.deliveryAttempt,
    }));
  }

  async ack(group: string, ...handles: readonly string[]): Promise<readonly (string | null)[]> {
    const targets = handles.map((receiptHandle) => ({ messageId: 'x', receiptHandle }));
    const responses = await this.service.receipts.ack(group, 'T', targets);
    return responses.map((response) => response?.code ?? null);
  }
}

export function openState(
  { log }: SingleNode,
  consumeQueues: MemoryConsumeQueueStore,
  stateStore = new MemoryStateStore(),
  recentSends: RecentSends | null = null,
): Promise<BrokerStateMachine> {
  const common = { logger: silentLogger, onFatal: unexpectedFatal };
  return openBrokerState({ ...common, stateStore, consumeQueues, log, recentSends });
}

export function testReceive(fields: Partial<ReceiveRequest>): ReceiveRequest {
  return {
    group: 'g',
    topic: 'T',
    queueId: null,
    batchSize: 16,
    invisibleMs: 10_000,
    autoRenew: false,
    clientId: 'client',
    pollingMs: 0,
    filter: ALL_MESSAGES,
    attemptId: null,
    signal: new AbortController().signal,
    ...fields,
  };
}

export function testMessage(body: string, fields: Partial<PublishMessage> = {}): PublishMessage {
  return {
    messageId: `id-${body}`,
    body: Buffer.from(body),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: 'host',
    gzip: false,
    ...fields,
  };
}

/** The code that a promise rejects with, or OK. */
export async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
  } catch (error) {
    return isMqError(error) ? error.code : String(error);
  }
  return 'OK';
}

/** Runs both steps of a join: the queues of the ordered topics, and then their message groups. */
export async function joinCluster({
  service,
  clock,
}: Pick<ServiceFixture, 'service' | 'clock'>): Promise<void> {
  await service.moves.join();
  await clock.advance(QUEUES_FOUND_MS);
  await service.moves.join();
}

import { defaultsOf, silentLogger } from '@raftmq/base';
import { liteAction, storedBody, type LiteStart } from '@raftmq/protocol';
import { MessagingService } from '../leader/messaging-service.js';
import { messagingServiceSettings } from '../leader/settings.js';
import { type DeliveredMessage, type ReceiveRequest } from '../messaging.js';
import { Checkpoints } from '../state/checkpoints.js';
import {
  ManualClock,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from './single-node.js';
import { stateSettings } from '../state/settings.js';
import { type BrokerStateMachine } from '../state/state-machine.js';
import { openState, testMessage, testReceive } from './service-fixture.js';

export const settings = {
  ...defaultsOf(messagingServiceSettings),
  maxLiteTopics: 40,
  maxLiteSubscriptions: 20,
  liteTopicIdleMs: 600_000,
  maxPollersPerQueue: 2,
};

/** A leader over memory that can be restarted from its last checkpoint. */
export class Leader {
  readonly clock = new ManualClock();
  readonly node = new SingleNode(this.clock);
  readonly stateStore = new MemoryStateStore();
  consumeQueues = new MemoryConsumeQueueStore();
  state!: BrokerStateMachine;
  service!: MessagingService;
  #checkpoints!: Checkpoints;
  #term = 0;

  async start(): Promise<void> {
    const { node, clock, consumeQueues, stateStore } = this;
    const { log } = node;
    this.state = await openState(node, consumeQueues, stateStore);
    const common = { state: this.state, consumeQueues, log, clock, logger: silentLogger };
    this.#checkpoints = new Checkpoints({
      ...common,
      stateStore,
      settings: defaultsOf(stateSettings),
      onFatal: unexpectedFatal,
    });
    for (const entry of log.read(this.state.appliedIndex + 1, log.lastIndex)) {
      this.state.apply(entry, null);
    }
    node.machines.length = 0;
    node.machines.push(this.state);
    this.service = new MessagingService({
      ...common,
      proposer: node,
      settings,
      brokerGroup: 'broker-a',
    });
    this.#term++;
    this.state.roleChanged({ role: 'leader', term: this.#term, leaderId: 0, writable: true });
    await settle();
  }

  /** Another leader takes over: from the last checkpoint and the log behind it. */
  async failOver(): Promise<void> {
    this.service.stop();
    this.state.setListener(null);
    await this.start();
  }

  checkpoint(): Promise<void> {
    return this.#checkpoints.save();
  }

  async send(
    liteTopic: string,
    batch: string | string[],
    tag: string | null = null,
  ): Promise<void> {
    const messages = [batch].flat().map((body) => testMessage(body, { tag, liteTopic }));
    await this.service.sends.send('L', messages);
  }

  subscribe(
    clientId: string,
    names: readonly string[],
    action: number = liteAction.COMPLETE_ADD,
    start: LiteStart | null = null,
    group = 'g',
  ): Promise<void> {
    return this.service.consumers.syncLiteSubscription({
      topic: 'L',
      group,
      clientId,
      action,
      names,
      start,
    });
  }

  receive(
    clientId: string,
    fields: Partial<ReceiveRequest> = {},
  ): Promise<readonly DeliveredMessage[]> {
    return this.service.consumers.receive(testReceive({ topic: 'L', clientId, ...fields }));
  }

  async ack(messages: readonly DeliveredMessage[], group = 'g'): Promise<void> {
    const targets = messages.map(({ receiptHandle }) => ({ messageId: '', receiptHandle }));
    for (const error of await this.service.receipts.ack(group, 'L', targets))
      if (error !== null) throw error;
  }
}

export const bodies = (messages: readonly DeliveredMessage[]): string[] =>
  messages.map(({ record }) => storedBody(record).toString());

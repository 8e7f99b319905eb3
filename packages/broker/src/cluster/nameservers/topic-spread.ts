import { errorText, type Logger } from '@raftmq/base';
import {
  internalAddressOf,
  statusCode,
  type GroupRoute,
  type NameserverClient,
} from '@raftmq/protocol';
import { type RpcChannel } from '@raftmq/rpc';
import { type TopicConfig } from '../../messaging.js';
import { adminStub } from '../peers/peer-calls.js';

export interface TopicSpreadOptions {
  readonly cluster: string;
  readonly ownGroup: string;
  /** null = this group is the whole cluster. */
  readonly nameservers: Pick<NameserverClient, 'cluster'> | null;
  readonly channel: (address: string) => RpcChannel;
  readonly logger: Logger;
}

/** The first send waits for the creation; a broker group that takes longer is skipped. */
const CREATE_TIMEOUT_MS = 1_000;

/** Creates an auto-created topic at the other broker groups too, so that it is spread over all. */
export class TopicSpread {
  readonly #options: TopicSpreadOptions;

  constructor(options: TopicSpreadOptions) {
    this.#options = options;
  }

  /** @returns the other groups that have the topic now; never rejects */
  async create(topic: TopicConfig): Promise<readonly GroupRoute[]> {
    const { cluster, ownGroup, nameservers, logger } = this.#options;
    if (nameservers === null) return [];
    try {
      const groups = await nameservers.cluster();
      const others = groups.filter(
        (one) => one.cluster === cluster && one.brokerGroup !== ownGroup,
      );
      const created = await Promise.all(others.map((group) => this.#createAt(group, topic)));
      return created.filter((group) => group !== null);
    } catch (error) {
      logger.warn(
        { topic: topic.name, error: errorText(error) },
        'topic created in this broker group only: the other broker groups could not be looked up',
      );
      return [];
    }
  }

  async #createAt(group: GroupRoute, topic: TopicConfig): Promise<GroupRoute | null> {
    const { name, type, queues, permission } = topic;
    let reason: string;
    try {
      const address = group.replicas.map(internalAddressOf).find((one) => one !== '');
      if (address === undefined) throw new Error('it has no address');
      const admin = adminStub(this.#options.channel(address));
      const { code, message } = await admin.unary(
        'PutTopic',
        { topic, createOnly: true, onDemand: true },
        { deadlineMs: Date.now() + CREATE_TIMEOUT_MS },
      );
      if (code === statusCode.OK) {
        const created = { name, type, readQueues: queues, writeQueues: queues, permission };
        return { ...group, topic: created };
      }
      reason = message;
    } catch (error) {
      reason = errorText(error);
    }
    this.#options.logger.warn(
      { topic: name, brokerGroup: group.brokerGroup, reason },
      'failed to auto-create a topic at another broker group; run "raftmq topic create" to add its queues',
    );
    return null;
  }
}

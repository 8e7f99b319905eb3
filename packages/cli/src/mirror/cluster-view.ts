import { MqError } from '@raftmq/base';
import {
  AdminClient,
  type BrokerGroupQueues,
  type ClientOptions,
  type TopicQueues,
} from '@raftmq/client';
import { callFailure } from '@raftmq/client/internal';

/** A topic on one broker group. */
export interface TopicPart extends TopicQueues {
  readonly brokerGroup: string;
  readonly group: BrokerGroupQueues;
}

/** A snapshot of a cluster's topics, queues and offsets. */
export class ClusterView {
  readonly groups: readonly BrokerGroupQueues[];
  readonly #parts = new Map<string, TopicPart[]>();

  constructor(groups: readonly BrokerGroupQueues[]) {
    this.groups = groups;
    for (const group of groups)
      for (const topic of group.topics) {
        const part = { ...topic, brokerGroup: group.brokerGroup, group };
        this.#parts.set(topic.topic.name, [...this.parts(topic.topic.name), part]);
      }
  }

  get topics(): readonly string[] {
    return [...this.#parts.keys()];
  }

  /** The broker groups that should respond but do not. */
  get down(): readonly string[] {
    const down = this.groups.filter(({ isDown, state }) => isDown && state !== 'left');
    return down.map(({ brokerGroup }) => brokerGroup);
  }

  parts(topic: string): readonly TopicPart[] {
    return this.#parts.get(topic) ?? [];
  }

  /** The broker groups, each with this topic only. */
  only(topic: string): readonly BrokerGroupQueues[] {
    const parts = this.parts(topic);
    return this.groups.map((group) => ({
      ...group,
      topics: parts.filter((part) => part.group === group),
    }));
  }
}

/** One of the two clusters of a mirror, with all broker groups that it has or gets. */
export class MirrorSide {
  readonly title: string;
  admin: AdminClient;
  /** The given addresses, and those of all brokers that were seen. */
  addresses: readonly string[];
  readonly #options: ClientOptions;
  readonly #isTarget: boolean;

  constructor(side: 'source' | 'target', options: ClientOptions) {
    this.#isTarget = side === 'target';
    this.title = this.#isTarget ? 'the standby' : 'the active cluster';
    this.#options = options;
    this.addresses = options.endpoints.split(';');
    this.admin = new AdminClient(options);
  }

  /**
   * Fetches a snapshot.
   * @throws MqError if no broker responds
   */
  async fetchView(withOffsets: boolean): Promise<ClusterView> {
    try {
      const confirmed = this.#isTarget;
      return new ClusterView(await this.admin.copies.describe({ withOffsets, confirmed }));
    } catch (error) {
      const { code, message } = callFailure(error);
      const problem = code === 'PRECONDITION_FAILED' ? 'is not ready' : 'does not respond';
      throw new MqError(code, `${this.title} ${problem}: ${message}`, { cause: error });
    }
  }

  /**
   * Adds the addresses of a snapshot, so that the mirror survives the loss of the given brokers.
   * May replace `admin`, so no request may be in flight.
   */
  adopt({ groups }: ClusterView): void {
    const seen = groups.flatMap(({ addresses, state }) => (state === 'left' ? [] : addresses));
    const all = new Set([...this.#options.endpoints.split(';'), ...seen]);
    const addresses = [...all].filter((one) => one !== '').sort();
    if (addresses.join() === this.addresses.join()) return;
    this.addresses = addresses;
    this.admin.close();
    this.admin = new AdminClient({ ...this.#options, endpoints: addresses.join(';') });
  }
}

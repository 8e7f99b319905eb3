import { type MessagingService } from '@raftmq/broker/internal';
import { type MoveProgress, type TopicReader } from '@raftmq/protocol';
import { type BrokerNode } from '../broker/client-network.js';
import { SimClient, type ClientTools } from '../broker/clients.js';
import { type WatchedMember } from './ordered-producer.js';

/** Decommissions and rejoins broker groups, like `raftmq cluster`. Sometimes reverses midway. */
export class DecommissionClient extends SimClient {
  /** The current operation and its last response. */
  state = '';
  readonly #members: readonly WatchedMember[];
  #targets: readonly BrokerNode[] = [];

  constructor(tools: ClientTools, members: readonly WatchedMember[]) {
    super('mover', tools);
    this.#members = members;
  }

  protected override get nodes(): readonly BrokerNode[] {
    return this.#targets;
  }

  protected override async run(): Promise<void> {
    const { unitMs } = this.tools.scenario;
    if (this.random.withProbability(0.3)) return;
    const giveUpProbability = this.random.pick([0, 0.05, 0.3]);
    const retry = async (step: () => Promise<boolean>): Promise<void> => {
      await this.pause(unitMs * 2);
      while (!(await step()) && (this.stopping || !this.random.withProbability(giveUpProbability)))
        await this.pause(unitMs * 0.3);
    };
    await this.pause(unitMs * 3);
    while (!this.stopping) {
      const member = this.random.pick(this.#members);
      await retry(() => this.#decommission(member));
      if (!this.stopping || this.random.withProbability(0.5)) await retry(() => this.#join(member));
    }
  }

  async #join({ brokerGroup, nodes }: WatchedMember): Promise<boolean> {
    this.#targets = nodes;
    const outcome = await this.call({
      label: `join ${brokerGroup}`,
      run: ({ moves }) => moves.join(),
    });
    this.state = `${brokerGroup} joins: ${JSON.stringify(outcome)}`;
    return outcome.kind === 'ok' && outcome.value.topicsMoving === 0;
  }

  async #decommission(member: WatchedMember): Promise<boolean> {
    this.#targets = this.#members.find((other) => other !== member)!.nodes;
    const readers = await this.call({ label: 'readers', run: ({ moves }) => moves.readers() });
    if (readers.kind !== 'ok') return false;
    this.#targets = member.nodes;
    const outcome = await this.call({
      label: `decommission ${member.brokerGroup}`,
      run: (messaging) => this.#decommissionAt(member, messaging, readers.value),
    });
    this.state = `${member.brokerGroup} is decommissioning: ${JSON.stringify(outcome)}`;
    if (outcome.kind === 'refused') return outcome.code === 'PRECONDITION_FAILED';
    return outcome.kind === 'ok' && outcome.value.brokerGroupState === 'left';
  }

  async #decommissionAt(
    member: WatchedMember,
    { moves, placement }: MessagingService,
    readers: readonly TopicReader[],
  ): Promise<MoveProgress> {
    const before = placement.brokerGroupState();
    // No producer of this workload needs the grace period, which each new leader starts again.
    const progress = await moves.decommission(readers, ['dead-letters', 'old-routes']);
    const hasLeft =
      before !== 'left' &&
      progress.brokerGroupState === 'left' &&
      progress.topicsMoving + progress.remains.length === 0;
    const lost = hasLeft ? this.#leftBehind(member, readers) : null;
    if (lost !== null)
      this.tools.world.report(
        'leaves-empty',
        `${member.brokerGroup} has left the cluster with ${lost}`,
      );
    return progress;
  }

  /** What the broker group still holds, according to its log; null = nothing. */
  #leftBehind(
    { watch: { oracle, listeners } }: WatchedMember,
    readers: readonly TopicReader[],
  ): string | null {
    if (oracle.timers.waiting > 0) return 'delayed messages';
    if (oracle.transactions.open > 0) return 'open transactions';
    for (const { group, topic } of readers) {
      if (this.#members.some(({ watch }) => watch.resetGroups.has(group))) continue;
      // Where a lane was never opened, all messages belong to its group.
      const isLane = group === this.tools.scenario.lane?.config.name;
      if (isLane && oracle.lanes.stateOf(group) === null) continue;
      for (const queueId of oracle.deliveryQueues(topic)) {
        const message = oracle.unconsumed(group, topic, queueId);
        if (message !== null && !listeners.hasFinishedFrom(group, message))
          return `${message.messageId}, which ${group} has not consumed`;
      }
    }
    return null;
  }
}

import { responseCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { type BrokerNode } from './client-network.js';
import { SimClient, type ClientTools } from './clients.js';
import { RemotingSession, requestOf } from './remoting-session.js';

const TOPIC = 'normal';
const ROUNDS = 3;
const NAMES_FILTER = 4;

type Fields = Parameters<typeof requestOf>[1];
/** Sends a request for queue 0 over one connection. Resolves to null if its response proves nothing. */
type Send = (name: Parameters<typeof requestOf>[0], fields?: Fields) => Promise<Frame | null>;

/**
 * Remoting clients that send no heartbeat: tools, a driver, a consumer that restores a checkpoint, and
 * consumers that have reconnected. Each round resets a new consumer group, and checks which of them
 * the leader trusts afterward. See ADR 0100. It then deletes the group, whose unconsumed messages
 * would rightly block a decommission.
 */
export class UnknownClients extends SimClient {
  readonly #sessions: RemotingSession[] = [];

  constructor(tools: ClientTools) {
    super('unknown clients', tools);
  }

  protected override async run(): Promise<void> {
    const groups: string[] = [];
    while (!this.stopping) {
      await this.pause(this.tools.scenario.unitMs * 2);
      await this.#deleteGroups(groups);
      const leader = this.#leader();
      const tables = leader?.application?.tables;
      const endOffset = tables?.topics.get(TOPIC)?.queues[0]?.endOffset ?? 0;
      const isReady = tables?.metadata.joined === true && tables.divergences.list.length === 0;
      if (!isReady || endOffset < 2 || this.stopping || groups.length === ROUNDS) continue;
      groups.push(`unknown-${this.tools.brokerGroup}-${groups.length}`);
      await this.#play(leader!, groups.at(-1)!, endOffset);
      for (const session of this.#sessions.splice(0)) session.close();
    }
    while (!(await this.#deleteGroups(groups))) await this.pause(this.tools.scenario.unitMs);
  }

  #leader(): BrokerNode | undefined {
    return this.nodes.find(({ serving, role }) => serving && role.writable);
  }

  /**
   * A late request or a promotion can bring a deleted group back, so each call checks all of them.
   * @returns whether the leader had none of them
   */
  async #deleteGroups(groups: readonly string[]): Promise<boolean> {
    const leader = this.#leader();
    if (leader === undefined) return groups.length === 0;
    const left = groups.filter((group) => leader.application!.tables.groups.has(group));
    for (const group of left)
      await this.tools.network.call(leader, {
        label: `delete group ${group}`,
        run: (messaging) => messaging.metadata.deleteGroup(group),
      });
    return left.length === 0;
  }

  async #play(leader: BrokerNode, group: string, endOffset: number): Promise<void> {
    const connect = this.#connector(leader, group);
    const commit = { bname: this.tools.brokerGroup, commitOffset: endOffset };
    const operator = connect();
    const reset = (): Promise<Frame | null> =>
      operator('INVOKE_BROKER_TO_RESET_OFFSET', { group, offset: 0, timestamp: 0 });

    const config = { name: group, fifo: false, maxAttempts: 1 };
    await this.tools.network.call(leader, {
      label: `put group ${group}`,
      run: (messaging) => messaging.metadata.putGroup(config),
    });
    const first = await operator('UPDATE_CONSUMER_OFFSET', commit);
    this.#expectAccepted(first, `the first commit of ${group}`);
    if (first?.code !== responseCode.SUCCESS) return;
    if ((await reset())?.code !== responseCode.SUCCESS) return;
    const resetOffset = Number((await operator('QUERY_CONSUMER_OFFSET'))?.fields['offset']);
    if (!(resetOffset + 1 < endOffset)) return;

    const tool = connect();
    const unread = await tool('UPDATE_CONSUMER_OFFSET', commit);
    if (unread === null) return;
    if (unread.code === responseCode.SUCCESS)
      this.tools.world.report('reset-holds', `an unknown client undoes the reset of ${group}`);

    const pull = { maxMsgNums: 1, subscription: '*', expressionType: 'TAG', subVersion: 1 };
    const pushed = { ...pull, sysFlag: 0, queueOffset: resetOffset + 1 };
    if ((await connect()('PULL_MESSAGE', pushed))?.code === responseCode.SUCCESS)
      this.tools.world.report('reset-holds', `a push consumer ignores the reset of ${group}`);

    const checkpoint = { ...pull, sysFlag: NAMES_FILTER, queueOffset: endOffset };
    const restored = await connect()('PULL_MESSAGE', checkpoint);
    const isMoved = restored?.code === responseCode.PULL_OFFSET_MOVED;
    if (isMoved && Number(restored.fields['minOffset']) <= endOffset)
      this.tools.world.report('own-offset', `a new consumer of ${group} loses its checkpoint`);

    if ((await tool('QUERY_CONSUMER_OFFSET'))?.code !== responseCode.SUCCESS) return;
    if ((await tool('UPDATE_CONSUMER_OFFSET', commit))?.code === responseCode.SUCCESS)
      this.tools.world.report(
        'reset-holds',
        `a client that has read the offset undoes the reset of ${group}`,
      );

    const pulled = await tool('PULL_MESSAGE', { ...checkpoint, queueOffset: resetOffset });
    if (pulled?.code !== responseCode.SUCCESS) return;
    const commitOffset = Number(pulled.fields['nextBeginOffset']);
    const beyond = await tool('UPDATE_CONSUMER_OFFSET', {
      ...commit,
      commitOffset: commitOffset + 1,
    });
    if (beyond?.code === responseCode.SUCCESS)
      this.tools.world.report(
        'reset-holds',
        `a client commits beyond its pull after the reset of ${group}`,
      );
    const own = await tool('UPDATE_CONSUMER_OFFSET', { ...commit, commitOffset });
    // Without a response, the client may be on a new connection, which has not pulled.
    if (beyond !== null)
      this.#expectAccepted(own, `the commit of a client that has pulled for ${group}`);

    const next = await tool('PULL_MESSAGE', { ...checkpoint, queueOffset: commitOffset });
    if (next?.code !== responseCode.SUCCESS) return;
    const served = { ...commit, commitOffset: Number(next.fields['nextBeginOffset']) };
    const byDriver = await connect()('UPDATE_CONSUMER_OFFSET', served);
    this.#expectAccepted(byDriver, `the commit of what another client has pulled for ${group}`);

    const byMqadmin = await connect()('UPDATE_CONSUMER_OFFSET', { commitOffset: 0 });
    this.#expectAccepted(byMqadmin, `the commit before a reset of ${group} by mqadmin`);
  }

  #expectAccepted(response: Frame | null, what: string): void {
    if (response?.remark?.startsWith('the commit is ignored') === true)
      this.tools.world.report('own-offset', `${what} is refused`);
  }

  /** Opens connections whose responses count until the leader changes or the topic is deleted. */
  #connector(node: BrokerNode, consumerGroup: string): () => Send {
    const { application, role } = node;
    const { topics } = application!.tables;
    const row = topics.get(TOPIC);
    const isUnchanged = (): boolean =>
      node.application === application &&
      node.role.writable &&
      node.role.term === role.term &&
      topics.get(TOPIC) === row;
    return () => {
      const session = new RemotingSession(`${consumerGroup}@${this.#sessions.length}`, this.tools, {
        topics: [],
        heartbeat: {},
        runningInfo: { subscriptionSet: [{ topic: TOPIC, subVersion: 1 }] },
        onRequest: () => undefined,
      });
      this.#sessions.push(session);
      return async (name, fields) => {
        if (!isUnchanged()) return null;
        const request = requestOf(name, { consumerGroup, topic: TOPIC, queueId: 0, ...fields });
        const response = await session.request(request, { node });
        return isUnchanged() ? response : null;
      };
    };
  }
}

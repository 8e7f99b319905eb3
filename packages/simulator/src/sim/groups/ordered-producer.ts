import { ownersOf, type PlacementSources, type MessagingService } from '@raftmq/broker/internal';
import { type BrokerNode } from '../broker/client-network.js';
import { SimClient, type ClientTools } from '../broker/clients.js';
import { newMessage } from '../broker/producer.js';
import { type BrokerChecker } from '../../model/broker-checker.js';
import { type LoggedMessage } from '../../model/logged-message.js';
import { type Mutation } from '../cluster/mutations.js';
import { mutateSources } from './group-mutations.js';
import { type Member } from './group-links.js';

/** A broker group and the checker of its responses. */
export interface WatchedMember extends Member {
  readonly watch: BrokerChecker;
}

/** A message that was acknowledged. */
interface Sent {
  readonly id: string;
  readonly owner: WatchedMember;
  /** Identifies the topic across broker groups, even if its name is reused. */
  readonly origin: string;
  /** The owning broker group knew of a reassignment. */
  readonly hasMoved: boolean;
}

const TOPIC = 'fifo';
const MESSAGE_GROUPS = 4;

/**
 * Sends FIFO messages sequentially. For each one, a random replica determines the broker group that
 * owns the message group.
 */
export class OrderedProducer extends SimClient {
  readonly #members: readonly WatchedMember[];
  readonly #mutation: Mutation | null;
  /** By message group, in the order in which they were sent. */
  readonly #sent = new Map<string, Sent[]>();
  /** Consecutive messages stored in different broker groups, until the earlier one is consumed. */
  readonly #crossings = new Set<readonly [Sent, Sent]>();
  readonly #reader = this.tools.scenario.groups.find(({ topic }) => topic === TOPIC)!;
  #targets: readonly BrokerNode[] = [];
  #sequence = 0;

  constructor(
    name: string,
    tools: ClientTools,
    members: readonly WatchedMember[],
    mutation: Mutation | null,
  ) {
    super(name, tools);
    this.#mutation = mutation;
    this.#members = members;
  }

  protected override get nodes(): readonly BrokerNode[] {
    return this.#targets;
  }

  protected override async run(): Promise<void> {
    const { scenario } = this.tools;
    while (!this.stopping) {
      await this.pause(scenario.cluster.thinkMs);
      const messageGroup = `${this.name}-${this.random.integer(1, MESSAGE_GROUPS)}`;

      const owner = await this.#ownerOf(messageGroup);
      if (owner !== null) await this.#send(messageGroup, owner);
    }
  }

  /** The owner according to a random replica of a random broker group. */
  async #ownerOf(messageGroup: string): Promise<WatchedMember | null> {
    const target = this.random.pick(this.#members);
    this.#targets = [this.random.pick(target.nodes)];
    const outcome = await this.call({
      label: `owner of ${messageGroup}`,
      run: async (messaging) => {
        const sources = mutateSources(this.#mutation, { messaging, directory: this });
        const owners = await ownersOf(sources, TOPIC, [{ messageGroup }]);
        const name = owners?.[0] ?? this.#nearest(target, messaging);
        return this.#members.find(({ brokerGroup }) => brokerGroup === name)!;
      },
    });
    return outcome.kind === 'ok' ? outcome.value : null;
  }

  /** What NameServers know. */
  readonly groupsOf: PlacementSources['directory']['groupsOf'] = async (name) =>
    this.#members.flatMap(({ brokerGroup: group, nodes }) => {
      const leader = nodes.find(({ role }) => role.writable);
      const topic = leader?.application?.messaging.metadata.topic(name) ?? null;
      return topic === null ? [] : [{ group, topic }];
    });

  /** The broker group to use when the topic has no list of owners. */
  #nearest(target: WatchedMember, { metadata }: MessagingService): string {
    const other = this.#members.find((member) => member !== target)!;
    return (metadata.topic(TOPIC) === null ? other : target).brokerGroup;
  }

  /**
   * Checks that each message group is stored in send order, and in one broker group unless it was
   * reassigned.
   * @returns the violation, or null
   */
  fault(): string | null {
    for (const [messageGroup, sent] of this.#sent) {
      for (const [i, one] of sent.entries()) {
        const before = sent[i - 1];
        if (before?.origin !== one.origin) continue;
        const [earlier, later] = [before, one].map(({ id, owner }) => placesOf(id, owner)[0]);
        if (earlier === undefined || later === undefined) continue;
        if (before.owner !== one.owner && !before.hasMoved && !one.hasMoved)
          return `${before.id} of ${messageGroup} is stored in ${before.owner.brokerGroup}, but ${one.id} in ${one.owner.brokerGroup}`;
        if (before.owner === one.owner && earlier.index > later.index)
          return `${one.id} of ${messageGroup} is stored before ${before.id}`;
      }
    }
    return null;
  }

  /**
   * Called after each entry.
   * @returns a description of a message that was delivered while an earlier one waits in another
   *   broker group, or null
   */
  overtaking(): string | null {
    if (this.#members.some(({ watch }) => watch.resetGroups.has(this.#reader.config.name)))
      return null;
    for (const crossing of this.#crossings) {
      const [earlier, later] = crossing;
      if (placesOf(earlier.id, earlier.owner).length === 0 || this.#isConsumed(earlier))
        this.#crossings.delete(crossing);
      else if (
        placesOf(later.id, later.owner).some((place) =>
          later.owner.watch.oracle.wasGranted(this.#reader.config.name, place),
        )
      )
        return `${later.id} is delivered by ${later.owner.brokerGroup} while ${earlier.id} still waits in ${earlier.owner.brokerGroup}`;
    }
    return null;
  }

  #isConsumed({ id, owner }: Sent): boolean {
    return placesOf(id, owner).some(({ queueId, queueOffset }) =>
      owner.watch.oracle
        .delivery(this.#reader.config.name, TOPIC, queueId)
        ?.isConsumed(queueOffset),
    );
  }

  async #send(messageGroup: string, owner: WatchedMember): Promise<void> {
    const { nodes, watch } = owner;
    const { scenario, world } = this.tools;
    const id = `${this.name}.${this.#sequence++}`;
    const { tags } = this.#reader;
    const message = {
      ...newMessage(id, world),
      messageGroup,
      ...(tags && { tag: this.random.pick(tags) }),
      // A remoting consumer could not send an empty message back.
      ...((tags ?? scenario.remoting) && { body: Buffer.from(id) }),
    };
    this.#targets = nodes;
    for (let attempt = 0; attempt <= scenario.resendMax; attempt++) {
      const before = watch.sends.attempt(TOPIC, [id]);
      const outcome = await this.call({
        label: `send ${id}`,
        run: async (messaging) => {
          const origin = originOf(messaging);
          const hasMoved = messaging.placement.of(TOPIC) !== null;
          watch.sent(TOPIC, [id], await messaging.sends.send(TOPIC, [message]), before);
          return origin === null || origin !== originOf(messaging)
            ? null
            : { id, owner, origin, hasMoved };
        },
      });
      if (outcome.kind === 'refused') watch.sends.refused([id]);
      if (outcome.kind === 'ok') {
        if (outcome.value === null) return;
        const sent = this.#sent.get(messageGroup) ?? [];
        this.#sent.set(messageGroup, sent);
        const last = sent.at(-1);
        if (last?.origin === outcome.value.origin && last.owner !== owner)
          this.#crossings.add([last, outcome.value]);
        sent.push(outcome.value);
        return;
      }
      await this.pause(scenario.unitMs * 0.3);
    }
  }
}

/** In the topic as it is now. */
function placesOf(id: string, { watch: { oracle } }: WatchedMember): readonly LoggedMessage[] {
  const epoch = oracle.topics.get(TOPIC)?.epoch;
  return oracle.places(id).filter(({ topicEpoch }) => topicEpoch === epoch);
}

/**
 * Identifies a topic by the deletion that preceded it and by its first placement, because broker
 * groups that have not met each create their own. Null while a change is pending.
 */
function originOf({ cluster: { table }, placement, metadata }: MessagingService): string | null {
  const row = table.row(`topic/${TOPIC}`);
  if (row === undefined || table.pending.has(row)) return null;
  return JSON.stringify([
    row.record.deletion,
    placement.of(TOPIC)?.placement.first ?? metadata.owners(TOPIC),
  ]);
}

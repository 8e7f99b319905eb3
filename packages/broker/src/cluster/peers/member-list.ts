import { gauge, Slicer, type ProbedMetric } from '@raftmq/base';
import { type ClientRegistry } from '../clients/client-registry.js';
import { type GroupMember } from '../clients/connected-client.js';
import { collect } from './long-messages.js';
import { type PeerCalls } from './peer-calls.js';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/** The connected members of one consumer group. */
export interface GroupMembers {
  /** A member that is connected to several replicas occurs once for each. */
  readonly members: GroupMember[];
  /** The client IDs that several running members use. They are all assigned the same queues. */
  readonly sharedIds: Set<string>;
}

interface MemberListOptions {
  readonly registry: Pick<ClientRegistry, 'members'>;
  readonly peers: Pick<PeerCalls, 'askOthers' | 'clock'>;
  readonly isLeader: () => boolean;
  /** Whether routes name one address for all replicas. */
  readonly isAddressShared: () => boolean;
}

/** Lists the members of all consumer groups, and finds the members that share a client ID. */
export class MemberList {
  readonly #options: MemberListOptions;

  constructor(options: MemberListOptions) {
    this.#options = options;
  }

  /**
   * The members by consumer group. A replica that does not respond is skipped: its clients reconnect
   * to the others.
   * @param asksOthers false lists only the members of this replica
   */
  async list(asksOthers = true): Promise<ReadonlyMap<string, GroupMembers>> {
    const { registry, peers, isAddressShared } = this.#options;
    const others = asksOthers
      ? await peers.askOthers('ListMembers', { group: '' }, ROUND_TRIP_MS)
      : [];
    const own = await collect(peers.clock, registry.members());
    const groups = new Map<string, GroupMembers>();
    // A client has one connection per address, and so only one if the replicas share theirs.
    const connections = new Map<string, GroupMember>();
    const add = (member: GroupMember): void => {
      const { group, clientId } = member;
      if (!groups.has(group)) groups.set(group, { members: [], sharedIds: new Set() });
      groups.get(group)!.members.push(member);
      if (!member.dividesQueues) return;
      const other = connections.get(`${group} ${clientId}`);
      if (other !== undefined && areConcurrent(member, other))
        groups.get(group)!.sharedIds.add(clientId);
      if (member.silentMs <= (other?.silentMs ?? Infinity))
        connections.set(`${group} ${clientId}`, member);
    };
    for (const members of [own, ...others.map(({ response }) => response.members)]) {
      if (!isAddressShared()) connections.clear();
      await new Slicer(peers.clock).each(members, add);
    }
    return groups;
  }

  metrics(): ProbedMetric[] {
    const { isLeader, isAddressShared } = this.#options;
    return [
      gauge(
        'raftmq_consumer_shared_client_ids',
        'Client IDs that several running members of a consumer group use; reported by the leader.',
        async () =>
          [...(isLeader() ? await this.list(isAddressShared()) : [])]
            .filter(([, { sharedIds }]) => sharedIds.size > 0)
            .map(([group, { sharedIds }]) => ({
              labels: { consumer_group: group },
              value: sharedIds.size,
            })),
        ['consumer_group'],
      ),
    ];
  }
}

/**
 * Whether each connection was used after the other one was registered. A client that reconnects may
 * leave its old connection open here, but never uses it again.
 */
function areConcurrent(a: GroupMember, b: GroupMember): boolean {
  return a.silentMs < b.connectedMs && b.silentMs < a.connectedMs;
}

import { type Clock, type ShareUser, within } from '@raftmq/base';
import { type peerProto } from '@raftmq/rpc';
import { type MessagingService } from '../../leader/messaging-service.js';
import { REFUSED_MEMBERS } from '../../leader/consumers/consumer-table.js';
import { type PeerCalls } from './peer-calls.js';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

interface FilterReportsOptions {
  readonly messaging: Pick<MessagingService, 'role' | 'subscriptions' | 'overlaps'>;
  readonly peers: Pick<PeerCalls, 'ask'>;
  readonly clock: Clock;
  /** Whether routes name one address for all replicas. */
  readonly isAddressShared: () => boolean;
}

/**
 * Has the leader record the filters that a member declares at any replica (ADR 0069). A failure is
 * not an error: refused Settings hang the start of most SDKs, and a heartbeat also registers
 * producers and the readers of a slave. The member's first poll then records its filter.
 */
export class FilterReports {
  readonly #options: FilterReportsOptions;

  constructor(options: FilterReportsOptions) {
    this.#options = options;
  }

  /** @returns what the response to the declaration must wait for, or null. Never rejects. */
  report(
    clientId: string,
    group: string,
    source: 'settings' | 'heartbeat',
    user: ShareUser,
  ): Promise<unknown> | null {
    const { messaging, peers, isAddressShared } = this.#options;
    const { role, leaderId } = messaging.role;
    const { subscriptions } = messaging;
    if (!subscriptions.isDeclared(clientId, group) && subscriptions.hasRefused(group))
      clientId = REFUSED_MEMBERS;
    const own = subscriptions.ofMember(clientId, group);
    if (own.size === 0) return null;
    if (role === 'leader') return this.#recorded(group);
    // A remoting consumer sends its heartbeat to every address in its route.
    if (leaderId === null || (source === 'heartbeat' && !isAddressShared())) return null;
    const filters = Array.from(own, ([topic, key]) => ({ topic, key }));
    return peers.ask(
      leaderId,
      'NoteFilters',
      { clientId, group, filters, user: user ?? '' },
      ROUND_TRIP_MS,
    );
  }

  /** Handles the report of a follower. */
  async take({ clientId, group, filters, user }: peerProto.NoteFiltersRequest): Promise<object> {
    const topics = new Map(filters.map(({ topic, key }) => [topic, key]));
    this.#options.messaging.subscriptions.declared(clientId, group, topics, 'report', user || null);
    await this.#recorded(group);
    return {};
  }

  #recorded(group: string): Promise<unknown> | null {
    const recording = this.#options.messaging.overlaps.recording(group);
    return recording && within(this.#options.clock, ROUND_TRIP_MS, recording);
  }
}

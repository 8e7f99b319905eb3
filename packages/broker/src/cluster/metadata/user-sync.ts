import { sleep, type Clock } from '@raftmq/base';
import { type MetadataRecord } from '@raftmq/broker-store/schema';
import { type RoleStatus } from '@raftmq/raft';
import { type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { type UserStore } from '../../leader/users/user-store.js';
import { type PeerCalls } from '../peers/peer-calls.js';
import { type MetadataSync, type Unconfirmed } from './metadata-sync.js';
import { type UserCatchUp } from './user-catch-up.js';

export interface UserSyncOptions {
  readonly brokerGroup: string;
  /** The other replicas of this broker group. */
  readonly otherIds: () => readonly number[];
  readonly catchUp: Pick<UserCatchUp, 'run'>;
  readonly store: Pick<UserStore, 'isReady' | 'setReady'>;
  readonly metadata: Pick<ClusterMetadata, 'settle'>;
  readonly sync: Pick<MetadataSync, 'spread' | 'changed'>;
  readonly peers: Pick<PeerCalls, 'ask' | 'askOthers'>;
  readonly role: () => RoleStatus;
  readonly appliedIndex: () => number;
  /** A slave whose master is down has no leader to ask, and uses the users in its log. */
  readonly isWithoutMaster?: () => boolean;
  /** Damage that no peer has repaired may prevent any leader, and an operator must be let in. */
  readonly isUnrepaired?: () => boolean;
  readonly clock: Clock;
}

/** The longest that a change waits for a slow or unreachable follower. */
const FOLLOWER_TIMEOUT_MS = 1_000;
const APPLIED_POLL_MS = 2;
const READY_POLL_MS = 100;

/**
 * Makes a change of users or settings take effect on all replicas before it is acknowledged, and
 * decides when a starting replica has the current users.
 */
export class UserSync {
  readonly #options: UserSyncOptions;
  #isStopped = false;

  constructor(options: UserSyncOptions) {
    this.#options = options;
  }

  /**
   * Asks the leader for its position until this replica has reached it. The leader itself becomes
   * ready after its first metadata sync, so a restored backup does not serve outdated users.
   */
  async start(): Promise<void> {
    const { store, role, peers, appliedIndex, isWithoutMaster, isUnrepaired } = this.#options;
    let readyAt = Infinity;
    while (!store.isReady && !this.#isStopped) {
      const { leaderId, role: own } = role();
      if (readyAt === Infinity && leaderId !== null && own !== 'leader') {
        const leader = await peers.ask(leaderId, 'AwaitApplied', { index: 0 }, FOLLOWER_TIMEOUT_MS);
        if (leader?.hasUsers === true) readyAt = leader.appliedIndex;
      }
      const usesOwnUsers = isWithoutMaster?.() === true || isUnrepaired?.() === true;
      if (usesOwnUsers) await this.#options.catchUp.run();
      if (appliedIndex() >= readyAt || usesOwnUsers) store.setReady(usesOwnUsers);
      else await sleep(this.#options.clock, READY_POLL_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** @returns one warning for each broker group that did not confirm the records */
  async propagate(records: readonly MetadataRecord[]): Promise<readonly string[]> {
    return (await this.#spread(records)).brokerGroups.map(brokerGroupWarning);
  }

  /** Like {@link propagate}, and also warns about each replica, because any of them admits users. */
  async propagateToAll(records: readonly MetadataRecord[]): Promise<readonly string[]> {
    const { brokerGroups, replicas } = await this.#spread(records);
    return [
      ...brokerGroups.map(brokerGroupWarning),
      ...replicas.map(
        ({ brokerGroup, nodeId }) =>
          `replica ${nodeId} of ${brokerGroup} did not confirm the change; until it catches up, it may serve reads with the old users`,
      ),
    ];
  }

  /**
   * On the leader: waits briefly until the followers have applied what the leader has.
   * @returns the IDs of those that have not
   */
  async awaitFollowers(): Promise<readonly number[]> {
    const { peers, metadata, appliedIndex, otherIds } = this.#options;
    const index = appliedIndex();
    // The next entry carries the commit index to the followers sooner than a heartbeat.
    metadata.settle().catch(() => undefined);
    const responses = await peers.askOthers('AwaitApplied', { index }, FOLLOWER_TIMEOUT_MS);
    const confirmed = responses.filter(({ response }) => response.appliedIndex >= index);
    return otherIds().filter((id) => !confirmed.some(({ nodeId }) => nodeId === id));
  }

  async #spread(records: readonly MetadataRecord[]): Promise<Unconfirmed> {
    const { sync, brokerGroup } = this.#options;
    const [others, ids] = await Promise.all([sync.spread(records), this.awaitFollowers()]);
    const own = ids.map((nodeId) => ({ brokerGroup, nodeId }));
    return { ...others, replicas: [...own, ...others.replicas] };
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const { store, sync, appliedIndex, clock } = this.#options;
    return {
      AwaitApplied: {
        unary: async ({ index }) => {
          // The first sync of a new broker group may have been waiting for the caller to start.
          if (!store.isReady) sync.changed();
          const untilMs = clock.monotonicMs() + FOLLOWER_TIMEOUT_MS;
          while (appliedIndex() < index && clock.monotonicMs() < untilMs)
            await sleep(this.#options.clock, APPLIED_POLL_MS);
          return { appliedIndex: appliedIndex(), hasUsers: store.isReady };
        },
      },
    };
  }
}

function brokerGroupWarning(name: string): string {
  return `broker group ${name} did not respond; it applies the change when it is reachable`;
}

import {
  type Entry,
  type HardState,
  type HardStateStore,
  type LogStorage,
  type RaftCoreConfig,
} from '@raftmq/raft';
import { sourceMutations } from './edits.js';
import { WatchedLog } from './watched-log.js';

/** Bugs that can be injected to verify that the simulator finds them (mutation testing). */
export const mutations = {
  'ack-before-sync': {
    workload: 'raft',
    what: 'appends count as durable before they are synced',
  },
  'vote-not-synced': {
    workload: 'raft',
    what: 'term and vote count as durable before they are synced',
  },
  'commit-old-term': {
    workload: 'raft',
    what: 'a leader commits entries of earlier terms by counting replicas',
  },
  'power-loss-ignored': {
    workload: 'raft',
    what: 'with ASYNC_FLUSH, a replica whose machine lost power votes as if it had lost nothing',
  },
  'copies-trusted': {
    workload: 'raft',
    what: 'a replica on an old copy of its data directory votes as if it had lost nothing',
  },
  'disk-errors-ignored': {
    workload: 'raft',
    what: 'a process keeps running after a failed disk write or sync',
  },
  'log-always-restarted': {
    workload: 'raft',
    what: 'a snapshot install always discards the log',
  },
  'time-jumps': {
    workload: 'raft',
    what: "the group clock follows every jump of the leader's wall clock",
  },
  'links-overfilled': {
    workload: 'raft',
    what: 'heartbeats queue behind a full window of append requests',
  },
  ...sourceMutations,
  'ack-any-lease': {
    workload: 'broker',
    what: 'an ack is accepted even if another consumer now holds the message',
  },
  'attempts-forgotten': {
    workload: 'broker',
    what: 'a lease does not record the attempt id of its receive call',
  },
  'sends-forgotten': {
    workload: 'broker',
    what: 'retried sends are not deduplicated',
  },
  'fired-timers-kept': {
    workload: 'broker',
    what: 'checkpoints keep fired timers in the store',
  },
  'outcomes-not-saved': {
    workload: 'broker',
    what: 'checkpoints omit transaction outcomes',
  },
  'progress-not-saved': {
    workload: 'broker',
    what: 'checkpoints omit consumer progress',
  },
  'renewals-ignored': {
    workload: 'broker',
    what: 'lease renewals are logged but not applied',
  },
  'deleted-topics-kept': {
    workload: 'broker',
    what: 'checkpoints keep the consumer progress of deleted topics',
  },
  'filling-forgotten': {
    workload: 'broker',
    what: 'after a snapshot install, a replica forgets that its ConsumeQueues are incomplete',
  },
  'subscriptions-not-saved': {
    workload: 'broker',
    what: 'checkpoints omit lite topic subscriptions',
  },
  'names-taken-again': {
    workload: 'groups',
    what: 'a topic recreated in one broker group keeps its old messages in the other',
  },
  'deletions-unheard': {
    workload: 'groups',
    what: 'broker groups do not replicate deletions to each other',
  },
  'new-owner-too-early': {
    workload: 'groups',
    what: 'the new owner of a message group delivers while the old owner has older messages',
  },
  'placement-unchecked': {
    workload: 'groups',
    what: 'a broker group stores messages of message groups that it does not own',
  },
  'decommissioned-too-soon': {
    workload: 'groups',
    what: 'a broker group is decommissioned before its consumers have finished',
  },
  'placement-on-live-leaders': {
    workload: 'groups',
    what: 'message groups move to another broker group while their owner has no leader',
  },
  'learners-counted': {
    workload: 'replicas',
    what: 'learners count toward the commit quorum',
  },
  'members-before-noop': {
    workload: 'replicas',
    what: 'a new leader changes the membership before it has committed an entry',
  },
  'admission-not-synced': {
    workload: 'replicas',
    what: 'a new replica reports its admission before persisting it',
  },
  'slave-not-awaited': {
    workload: 'pairs',
    what: 'a synchronous master confirms entries that it has only sent to its slave',
  },
  'slave-ahead-of-master': {
    workload: 'pairs',
    what: 'a master sends its slave entries that it has not stored yet',
  },
  'promotion-in-next-term': {
    workload: 'pairs',
    what: 'a promoted slave takes the next term, so its old master does not notice the promotion',
  },
} as const;
export type Mutation = keyof typeof mutations;

export function isMutation(name: string): name is Mutation {
  return Object.hasOwn(mutations, name);
}

/** Whether only remoting clients can expose the bug. */
export function needsRemoting(mutation: Mutation): boolean {
  return 'remoting' in mutations[mutation];
}

/** A log whose appends resolve before anything is on disk. */
export class EarlyAckLog extends WatchedLog {
  constructor(log: LogStorage) {
    super(log, () => undefined);
  }

  override append(entries: readonly Entry[]): Promise<void> {
    super.append(entries).catch(() => undefined);
    return Promise.resolve();
  }
}

/** A hard-state store whose saves resolve before anything is on disk. */
export class EarlyAckHardStateStore implements HardStateStore {
  readonly #store: HardStateStore;

  constructor(store: HardStateStore) {
    this.#store = store;
  }

  load(): Promise<HardState> {
    return this.#store.load();
  }

  save(state: HardState): Promise<void> {
    this.#store.save(state).catch(() => undefined);
    return Promise.resolve();
  }
}

export function withoutLinkWindow(core: Partial<RaftCoreConfig>): Partial<RaftCoreConfig> {
  return { ...core, minInflightBytes: core.maxInflightBytes! };
}

import {
  type Entry,
  type HardState,
  type HardStateStore,
  type LogStorage,
  type RaftCoreConfig,
} from '@raftmq/raft';
import { sourceMutations } from './edits.js';
import { WatchedLog } from './watched-log.js';

/** Mistakes that can be planted on purpose, to see that the simulator finds them. */
export const mutations = {
  'ack-before-sync': {
    workload: 'raft',
    what: 'appends count as durable as soon as they are asked for',
  },
  'vote-not-synced': {
    workload: 'raft',
    what: 'term and vote count as durable as soon as they are asked for',
  },
  'commit-old-term': {
    workload: 'raft',
    what: 'a leader commits entries of earlier terms by counting replicas',
  },
  'power-cuts-forgotten': {
    workload: 'raft',
    what: 'with ASYNC_FLUSH, a replica whose machine lost power votes as if it had lost nothing',
  },
  'copies-trusted': {
    workload: 'raft',
    what: 'a replica on an old copy of its data directory votes as if it had lost nothing',
  },
  'disk-errors-ignored': {
    workload: 'raft',
    what: 'a process goes on after a write or a sync of its disk failed',
  },
  'log-always-anew': {
    workload: 'raft',
    what: 'a replica that takes over a state drops its log, whatever is in it',
  },
  'time-jumps': {
    workload: 'raft',
    what: "the group's time follows the wall clock of the leader, wherever it jumps",
  },
  'links-overfilled': {
    workload: 'raft',
    what: 'heartbeats wait behind as many messages as a link may take in',
  },
  ...sourceMutations,
  'ack-any-lease': {
    workload: 'broker',
    what: 'an ack counts whoever holds the message by now',
  },
  'attempts-forgotten': {
    workload: 'broker',
    what: 'nobody remembers for which attempt of its client a lease was granted',
  },
  'sends-forgotten': {
    workload: 'broker',
    what: 'a message that is sent again is stored again',
  },
  'fired-timers-kept': {
    workload: 'broker',
    what: 'checkpoints leave timers that are over in the store',
  },
  'outcomes-not-saved': {
    workload: 'broker',
    what: 'checkpoints forget how transactions ended',
  },
  'progress-not-saved': {
    workload: 'broker',
    what: 'checkpoints forget where groups stand in the queues',
  },
  'renewals-ignored': {
    workload: 'broker',
    what: 'the log says that a lease is renewed, and it ends as it would have',
  },
  'deleted-topics-kept': {
    workload: 'broker',
    what: 'checkpoints keep where groups stood in topics that are deleted',
  },
  'filling-forgotten': {
    workload: 'broker',
    what: 'a replica that took over a state forgets that its queues are not complete',
  },
  'subscriptions-not-saved': {
    workload: 'broker',
    what: 'checkpoints forget who takes from which lite topics',
  },
  'names-taken-again': {
    workload: 'groups',
    what: 'a topic that is made anew at one broker group is the old one, with its messages, at the other',
  },
  'deletions-unheard': {
    workload: 'groups',
    what: 'broker groups tell each other what there is, not what was deleted',
  },
  'new-home-hasty': {
    workload: 'groups',
    what: 'the new home of a message group hands out messages while older ones wait in the old one',
  },
  'homes-unchecked': {
    workload: 'groups',
    what: 'a broker group stores messages of message groups that are not, or not yet, at home there',
  },
  'retired-too-soon': {
    workload: 'groups',
    what: 'a broker group leaves its cluster before consumers have finished',
  },
  'homes-where-leaders-are': {
    workload: 'groups',
    what: 'message groups go to another broker group while theirs has no leader',
  },
  'learners-counted': {
    workload: 'replicas',
    what: 'what a learner has counts as if a voter had it',
  },
  'members-before-noop': {
    workload: 'replicas',
    what: 'a new leader changes the members before it has committed an entry',
  },
  'admission-not-synced': {
    workload: 'replicas',
    what: 'a new replica says that it takes part before its disk knows',
  },
} as const;
export type Mutation = keyof typeof mutations;

export function isMutation(name: string): name is Mutation {
  return Object.hasOwn(mutations, name);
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

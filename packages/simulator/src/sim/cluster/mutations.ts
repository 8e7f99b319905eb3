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
  'subscriptions-not-saved': {
    workload: 'broker',
    what: 'checkpoints omit lite topic subscriptions',
  },
  'lane-not-saved': {
    workload: 'lanes',
    what: 'checkpoints omit lanes',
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
  'admission-not-synced': {
    workload: 'replicas',
    what: 'a new replica reports its admission before persisting it',
  },
} as const;
export type Mutation = keyof typeof mutations;

/**
 * A seed that finds each bug, where the search for it starts. If a change of the simulated runs
 * makes one stale, the search takes longer, and `raftmq sim --mutation all` prints the new seed.
 */
export const mutationSeeds: Readonly<Record<Mutation, number>> = {
  'ack-any-lease': 4,
  'ack-before-sync': 0,
  'admission-not-synced': 113,
  'applied-index-apart': 14,
  'apply-before-commit': 0,
  'attempts-forgotten': 11,
  'commit-as-told': 3,
  'commit-old-term': 249,
  'consume-from-ignored': 2,
  'unknown-commits-trusted': 16,
  'unknown-push-trusted': 16,
  'unknown-pulls-moved': 16,
  'offset-read-trusted': 16,
  'any-pull-trusted': 16,
  'group-pulls-ignored': 16,
  'any-group-pull-trusted': 16,
  'new-group-suspected': 39,
  'queue-reset-refused': 16,
  'creation-time-not-loaded': 0,
  'copies-trusted': 46,
  'applied-hole-kept': 77002133,
  'hole-term-not-inferred': 2014,
  'damage-skipped': 23,
  'damaged-queue-kept': 89,
  'uncommitted-damage-kept': 60,
  'torn-tail-trusted': 4,
  'lost-entry-ignored': 12,
  'incomplete-log-used': 1,
  'discarded-unproven': 39,
  'damaged-leader-stays': 1872,
  'damage-forgotten': 7,
  'gap-not-repaired': 5,
  'index-not-rewritten': 5,
  'decommissioned-too-soon': 2,
  'deferred-commit-confirmed': 117,
  'deferred-commits-late': 6,
  'deferred-commits-not-transferred': 2,
  'other-queue-woken': 17,
  'deleted-topics-kept': 2,
  'deletions-unheard': 0,
  'directory-not-synced': 1,
  'disk-errors-ignored': 0,
  'correction-lost-at-start': 1,
  'correction-moves-time': 0,
  'correction-not-searched': 0,
  'correction-not-shown': 0,
  'correction-only-saved': 0,
  'early-ack-unsynced': 1,
  'every-term-saved': 187,
  'filling-forgotten': 259,
  'fired-timers-kept': 2,
  'half-is-enough': 0,
  'header-not-rewritten': 141,
  'heartbeat-acks-unsynced': 0,
  'heartbeats-wait-for-sync': 7,
  'lag-unbounded': 5,
  'last-attempt-shared': 9,
  'late-votes-ignored': 187,
  'leader-counts-unsynced': 4,
  'learners-counted': 8,
  'lease-unchecked': 103,
  'length-trusted': 15,
  'links-overfilled': 6,
  'log-always-restarted': 39,
  'lock-too-short': 248,
  'longest-log-wins': 14,
  'lost-disk-votes': 46,
  'mark-ahead': 21,

  'master-asks-only-slave': 798865783,
  'master-tail-not-restored': 7,
  'members-before-noop': 26,
  'names-taken-again': 113,
  'new-owner-too-early': 84,
  'no-check-quorum': 3,
  'no-noop': 3,
  'no-pre-vote': 6,
  'offsets-off-log': 30,
  'old-leader-obeyed': 14,
  'outcomes-not-saved': 60,
  'placement-on-live-leaders': 7,
  'placement-unchecked': 7,
  'pop-ack-unconfirmed': 4,
  'pop-age-ignored': 6,
  'pop-count-uncapped': 6,
  'pop-limit-assumed': 3,
  'pop-limit-ignored': 1,
  'pop-retry-topic-shared': 0,
  'pop-topic-trusted': 0,
  'power-loss-ignored': 53,
  'pre-votes-count': 1,
  'pre-votes-cross': 607,
  'pre-votes-while-saving': 7,
  'previous-term-unchecked': 0,
  'progress-not-saved': 0,
  'promotion-in-next-term': 2,
  'pulls-unordered': 17286,
  'read-round-reused': 0,
  'reads-before-noop': 0,
  'reads-unconfirmed': 0,
  'receipts-unsigned': 0,
  'renewals-ignored': 9,
  'retention-by-wall-clock': 35,
  'recall-not-stored': 1,
  'retries-inherited': 3,
  'run-offset-shared': 30,
  'run-tags-dropped': 4,
  'sends-forgotten': 10,
  'shorter-log-wins': 4,
  'slave-ahead-of-master': 16,
  'slave-not-awaited': 6,
  'slots-not-synced': 0,
  'slow-leader-stays': 87,
  'slow-leaders-alternate': 7,
  'slow-successor': 507,
  'other-filters-ignored': 9,
  'lost-offsets-trusted': 74,
  'overlap-forgotten': 185,
  'stale-offsets-trusted': 30,
  'stale-segment-kept': 12,
  'stale-tail-kept': 0,
  'state-damage-ignored': 48,
  'subscriptions-not-saved': 1,
  'sync-retried': 0,
  'tail-not-rewritten': 21,
  'time-jumps': 0,
  'time-not-adopted': 1,
  'timer-clocks-mixed': 0,
  'timer-runs-while-saving': 7,
  'truncate-unproven': 9,
  'vote-apart-from-term': 0,
  'vote-forgotten': 1,
  'vote-not-synced': 0,
  'votes-twice': 1,
  'window-not-reset': 5,
  'sole-not-awaited': 0,
  'older-mark-accepted': 0,
  'index-instead-of-sole': 0,
  'witness-counts-on': 0,
  'mark-at-follower': 3,
  'mark-sequence-ignored': 6,
  'sole-not-synced': 21,
  'sole-not-flushed': 289,
  'lag-ignored': 10,
  'load-excludes': 31,
  'slow-follower-throttles': 10,
  'probation-skipped': 30,
  'lossy-leader-stays': 50,
  'syncing-record-kept': 295,
  'mark-not-checked': 1,
  'sole-loss-not-flagged': 7,
  'witness-record-lost': 3,
  'lane-rule-retroactive': 17,
  'lane-not-awaited': 13,
  'lane-offset-first': 17,
  'lane-copies-first': 17,
  'lane-retries-dropped': 17,
  'lane-timers-kept': 17,
  'lane-letters-kept': 17,
  'closed-lane-served': 17,
  'closed-lane-forgotten': 17,
  'narrow-canary-served': 29,
  'added-topic-served': 22,
  'lane-remnant-dropped': 17,
  'undone-close-repeats': 9,
  'lane-follows-filter': 29,
  'lane-takes-added-tags': 8,
  'paused-lane-served': 22,
  'open-lane-reset': 22,
  'open-lane-deleted': 5,
  'lane-not-saved': 17,
  'skip-without-letter': 1,
  'archive-not-synced': 0,
  'archive-name-not-synced': 0,
  'fetch-unverified': 1,
  'repair-by-file': 97,
  'job-before-checkpoint': 0,
  'deleted-before-fetch': 6,
  'backlog-trimmed': 2,
  'own-limits-only': 42,
  'deleted-before-majority': 0,
  'installed-before-fetch': 46,
  'elected-before-install': 1202262,
  'catalog-not-saved': 1,
  'deleted-before-snapshot': 2,
  'undecided-file-deleted': 3,
  'stale-job-listed': 8,
  'unavailable-is-deleted': 6,
  'jobs-do-not-shrink': 8,
  'archive-error-fatal': 11,
  'upload-unverified': 21,
  'object-damage-forgotten': 118,
  'object-not-verified': 158,
  'location-reused': 1,
  'abandoned-upload-kept': 1,
  'replacement-not-uploaded': 1,
  'shorter-log-recovered': 0,
  'stayers-keep-voting': 9,
  'loss-not-announced': 3,
  'diverged-log-truncated': 47,
  'loss-announced-late': 87,
  'links-not-exercised': 56,
  'disk-not-probed': 62,
  'hanging-disk-counts': 7,
  'full-disk-may-lead': 115,
};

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

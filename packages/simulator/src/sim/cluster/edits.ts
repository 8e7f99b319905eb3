/**
 * One place in the bundled program, and what takes its place. `file` is below `packages/`. In `from`, `...` stands for any text
 * within a line, and white space for any white space.
 */
export type Edit = readonly [file: string, from: string, to: string];

const core = (name: string): string => `raft/src/core/${name}.ts`;
const log = (name: string): string => `broker-store/src/commitlog/${name}.ts`;
const DRIVER = 'raft/src/driver/raft-driver.ts';
const EARLY = 'raft/src/driver/early-acks.ts';
const VOTES = 'raft/src/log/file-hard-state-store.ts';
const SLOTS = 'raft/src/log/two-slot-file.ts';

const mutation = (what: string, ...edits: Edit[]) => ({ workload: 'raft', what, edits }) as const;
const inBroker = (what: string, ...edits: Edit[]) => ({ workload: 'broker', what, edits }) as const;

/** Mistakes for which brokers have no switch: the simulator writes them into a copy of its own program. */
export const sourceMutations = {
  'votes-twice': mutation('a replica votes for a second candidate of one term', [
    core('vote'),
    '!free ||',
    '',
  ]),
  'vote-forgotten': mutation('a replica that starts again knows its term, and not its vote', [
    core('replica'),
    'options.hardState.votedFor',
    'null',
  ]),
  'vote-apart-from-term': mutation('the term is saved without the vote', [
    VOTES,
    'state.votedFor ?? -1',
    '-1',
  ]),
  'longest-log-wins': mutation('votes go by the length of a log, whatever its last term', [
    core('vote'),
    'request.lastTerm !== lastTerm',
    'false',
  ]),
  'shorter-log-wins': mutation('votes go by the last term of a log, whatever its length', [
    core('vote'),
    'request.lastIndex >= lastIndex',
    'true',
  ]),
  'pre-votes-count': mutation('a late answer to a pre-vote counts as a vote', [
    core('candidate'),
    'if (!asked ||...return; if (response.pre...return;',
    'if (!asked) return;',
  ]),
  'no-pre-vote': mutation('a replica that hears no leader begins a new term at once', [
    core('follower'),
    'preCampaign(replica)',
    'campaign(replica, false)',
  ]),
  'no-check-quorum': mutation('a leader that nobody answers goes on leading', [
    core('leader'),
    'scratch[at] = nowMs;',
    'return Infinity;',
  ]),
  'no-noop': mutation(
    'a new leader takes what it has for committed, without an entry of its own',
    [
      core('leader'),
      'appendNoop(replica, replica.leader);',
      'replica.commitThrough(noopIndex - 1);',
    ],
    [DRIVER, '>= noopIndex', '>= noopIndex - 1'],
  ),
  'half-is-enough': mutation('a majority is half of the replicas, rounded down', [
    core('quorum'),
    '/ 2) + 1',
    '/ 2)',
  ]),
  'old-leader-obeyed': mutation('messages of earlier terms are followed', [
    core('raft-core'),
    'message.term < replica.term',
    'false',
  ]),
  'leader-counts-unsynced': mutation('a leader counts its own copy before it is synced', [
    core('leader'),
    '= replica.durableIndex;',
    '= replica.log.lastIndex;',
  ]),
  'heartbeat-acks-unsynced': mutation(
    'the answer to a heartbeat acknowledges entries that are not synced yet',
    [core('follower'), 'Math.min(knownIndex, replica.durableIndex)', 'knownIndex'],
  ),
  'commit-as-told': mutation(
    'a follower commits what its leader has, whether its own entries match or not',
    [
      core('follower'),
      'request.commitIndex, provenIndex',
      'request.commitIndex, replica.log.lastIndex',
    ],
  ),
  'previous-term-unchecked': mutation('entries are appended behind an entry of another term', [
    core('follower'),
    'return matches;',
    'return true;',
  ]),
  'truncate-unproven': mutation('a late request cuts off what came after it', [
    core('follower'),
    '=== entries[i].term) continue',
    '=== entries[i].term && index <= commitIndex) continue',
  ]),
  'window-not-reset': mutation('requests that were lost keep their place in the window', [
    core('progress'),
    'this.#head = 0; this.#count = 0; this.#bytes = 0;',
    '',
  ]),
  'reads-unconfirmed': mutation('a leader serves reads without asking anybody', [
    core('leader'),
    'let answered = 1',
    'let answered = Infinity',
  ]),
  'read-round-reused': mutation('a read is confirmed by the round before its own', [
    core('leader'),
    '>= reads.round',
    '>= Math.max(1, reads.round - 1)',
  ]),
  'reads-before-noop': mutation('a new leader serves reads before it has committed an entry', [
    core('leader'),
    'replica.commitIndex < leader.noopIndex',
    'false',
  ]),
  'apply-before-commit': mutation('entries are applied as soon as they are on the own disk', [
    DRIVER,
    'run(this.#committedThrough)',
    'run(Math.max(this.#committedThrough, this.#core.durableIndex))',
  ]),
  'early-ack-unsynced': mutation('with ASYNC, a leader acknowledges before its own disk has it', [
    EARLY,
    '|| next.index > core.durableIndex',
    '',
  ]),
  'lag-unbounded': mutation('with ASYNC, a leader acknowledges however far the others are behind', [
    EARLY,
    '>= this.#lagMaxMs',
    '>= Infinity',
  ]),
  'lease-unchecked': mutation(
    'a timer looks at the lease, and nothing that a leader sends or acknowledges does',
    [EARLY, '!core.leaseValid(nowMs)', 'core.role !== "leader"'],
    [core('raft-core'), 'input.kind !== "propose"', 'input.kind === "tick"'],
    [DRIVER, 'gapMs <= this.#config.stallMs', 'true'],
  ),
  'lost-disk-votes': mutation('a replica that knows that it lost its memory votes', [
    core('vote'),
    '|| replica.lostDisk',
    '',
  ]),
  'sync-retried': mutation('a sync of the log that failed is tried again, and believed', [
    log('log-writer'),
    'segment.file.sync()',
    'segment.file.sync().catch(() => segment.file.sync())',
  ]),
  'tail-not-rewritten': mutation(
    'after a failed sync, the next process believes the log that the kernel shows',
    [log('recovery'), 'await rewrite(...;', ''],
  ),
  'header-not-rewritten': mutation(
    'after a failed sync, the next process believes the header of a log file',
    [log('recovery'), 'await file.write([encodeSegmentHeader...;', ''],
  ),
  'directory-not-synced': mutation('entries go into a new file whose name is not synced', [
    log('segment-file'),
    'await disk.syncDirectory(directory);',
    '',
  ]),
  'slots-not-synced': mutation('term and vote are written, and never synced', [
    SLOTS,
    'await file.sync();',
    '',
  ]),
  'length-trusted': mutation('an entry counts as whole by its length, without its checksum', [
    core('entry'),
    '!== header.payloadCrc',
    '=== null',
  ]),
  'mark-ahead': mutation('the log notes as durable what it is about to sync', [
    log('log-writer'),
    'durableEnd: this.#durableEnd, batchEnd: end, strict: true',
    'durableEnd: end, batchEnd: end, strict: true',
  ]),
  'stale-tail-kept': mutation('entries that were replaced stay in the file behind the new ones', [
    log('log-writer'),
    'await keep.file.truncate(...;',
    '',
  ]),
  'stale-segment-kept': mutation('files of entries that were replaced stay', [
    log('log-writer'),
    'await this.#removeFiles(...;',
    '',
  ]),
  'damage-skipped': mutation(
    'a damaged entry in the middle of the log is taken for a torn end',
    [log('recovery'), 'scanned.end < mark.durableEnd', 'false'],
    [log('recovery'), 'scanned.end < mark.batchEnd', 'false'],
  ),
  'retention-by-wall-clock': mutation(
    'files of the log are as old as the clock of the machine says',
    [
      log('retention'),
      'Math.min(nowWallMs - lastMs, uptimeMs + beforeMs)',
      'request.machineWallMs - lastMs',
    ],
  ),
  'applied-index-apart': inBroker('the applied index is saved in another batch than its rows', [
    'broker-store/src/state-store/kv-state-store.ts',
    'return this.#kv.write({ puts: [meta, ...;',
    'await this.#kv.write({ puts, deletes }); return this.#kv.write({ puts: [meta], deletes: [] });',
  ]),
  'offsets-off-log': inBroker('the leader keeps committed offsets to itself', [
    'broker/src/leader/offsets/group-offsets.ts',
    'const committed = await proposer.command(',
    'const { tables } = this.#options; const committed = ((command) => applyCommand({ tables, nowMs: tables.appliedAtMs }, command, null))(',
  ]),
  'timer-clocks-mixed': inBroker('delivery times are compared with the monotonic clock', [
    'broker/src/leader/timers/timer-service.ts',
    'this.#claimBatch(nowMs)',
    'this.#claimBatch(clock.monotonicMs())',
  ]),
  'receipts-unsigned': inBroker('a receipt handle is believed without its signature', [
    'protocol/src/handles/receipt-handle.ts',
    'wrong === 0',
    'true',
  ]),
};

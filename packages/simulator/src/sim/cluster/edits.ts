/**
 * A text replacement in the bundled program. `file` is relative to `packages/`. In `from`, `...`
 * matches any text within a line, and white space matches any white space.
 */
type Edit = readonly [file: string, from: string, to: string];

const core = (name: string): string => `raft/src/core/${name}.ts`;
const log = (name: string): string => `broker-store/src/commitlog/${name}.ts`;
const DRIVER = 'raft/src/driver/raft-driver.ts';
const EARLY = 'raft/src/driver/early-acks.ts';
const REPAIR = 'raft/src/driver/log-repair.ts';
const VOTES = 'raft/src/log/file-hard-state-store.ts';
const SLOTS = 'raft/src/log/two-slot-file.ts';

const inWorkload =
  <W extends string>(workload: W) =>
  (what: string, ...edits: Edit[]) => ({ workload, what, edits });
const mutation = inWorkload('raft');
const inBroker = inWorkload('broker');
const inReplicas = inWorkload('replicas');
const inSubscriptions = inWorkload('subscriptions');
const OVERLAPS = 'broker/src/leader/subscriptions/overlaps.ts';
const inDisks = inWorkload('disks');
const inPairs = inWorkload('pairs');
const withWitness = inWorkload('witness');
const withRemoting = (what: string, ...edits: Edit[]) =>
  ({ ...inBroker(what, ...edits), remoting: true }) as const;
const FAULTS = 'broker/src/maintenance/damage/storage-faults.ts';
const RECOVERY = 'broker/src/state/recovery.ts';
const PULLS = 'broker/src/leader/offsets/client-managed-offsets.ts';
const DECISION = 'broker/src/leader/offsets/decision.ts';
const DEFERRED = 'broker/src/leader/offsets/deferred-commits.ts';
const lanes = (name: string): string => `broker/src/leader/lanes/${name}.ts`;
const LANE_RETURNS = lanes('lane-returns');
const READ_RULES = 'broker/src/leader/receive/read-rules.ts';
const inLanes = inWorkload('lanes');
const inClocks = inWorkload('clocks');
const CORRECTION = 'broker/src/leader/metadata/group-time.ts';
const inModes = inWorkload('modes');
const POP = 'broker/src/api/remoting/pop.ts';
const POP_LIMIT = 'broker/src/api/remoting/pop-retry-limit.ts';
const inArchive = inWorkload('archive');
const archive = (name: string): string => `broker-store/src/archive/${name}.ts`;
const retention = (name: string): string => `broker/src/leader/retention/${name}.ts`;
const CATALOG = 'broker/src/state/commands/archive.ts';
const CLEANER = 'broker/src/archive/cleaner.ts';
const SNAPSHOTS = 'broker/src/maintenance/damage/snapshot-writer.ts';
const PART_SERVER = 'broker/src/archive/fetch/part-server.ts';
const JOBS = 'broker/src/archive/write/jobs.ts';
const TIER = 'broker/src/archive/bucket/archive-tier.ts';
const inRecovery = inWorkload('recovery');
const inFailover = inWorkload('failover');
const RISKS = 'protocol/src/model/failure-risks.ts';
const PLAN = 'protocol/src/model/recovery-plan.ts';

/** Bugs in the production code. To inject one, the simulator edits a copy of its own bundle. */
export const sourceMutations = {
  'votes-twice': mutation('a replica votes for a second candidate in one term', [
    core('vote'),
    '!free ||',
    '',
  ]),
  'vote-forgotten': mutation('a restarted replica keeps its term but forgets its vote', [
    core('replica'),
    'options.hardState.votedFor',
    'null',
  ]),
  'vote-apart-from-term': mutation('the term is saved without the vote', [
    VOTES,
    'state.votedFor ?? -1',
    '-1',
  ]),
  'longest-log-wins': mutation('voters compare log lengths and ignore the last term', [
    core('vote'),
    'request.lastTerm !== lastTerm',
    'false',
  ]),
  'shorter-log-wins': mutation('voters compare last terms and ignore the log length', [
    core('vote'),
    'request.lastIndex >= lastIndex',
    'true',
  ]),
  'pre-votes-count': mutation('a late pre-vote response counts as a vote', [
    core('candidate'),
    'const { pre, from } = response;',
    'const { from } = response, pre = replica.role === "pre-candidate";',
  ]),
  'no-pre-vote': mutation('a replica starts an election without a pre-vote', [
    core('follower'),
    'preCampaign(replica)',
    'campaign(replica, false)',
  ]),
  'no-check-quorum': mutation('a leader that gets no responses does not step down', [
    core('leader'),
    'scratch[at] = nowMs;',
    'return Infinity;',
  ]),
  'timer-runs-while-saving': mutation(
    'the election timer runs while term and vote are being saved',
    [core('follower'), '&& !replica.isSaving) preCampaign', ') preCampaign'],
    [core('follower'), '&& !replica.isSaving ||', '||'],
    [core('replica'), 'if (--this.#unsavedSteps > 0) return;', 'this.#unsavedSteps--; return;'],
  ),
  'pre-votes-while-saving': mutation('a replica grants pre-votes while its vote is being saved', [
    core('vote'),
    'request.pre && replica.isSaving',
    'false',
  ]),
  'late-votes-ignored': mutation('a vote that arrives after the election timeout is ignored', [
    core('candidate'),
    'votes.size === 0',
    'votes.size === 0 || (!pre && replica.role !== "candidate")',
  ]),
  'pre-votes-cross': mutation('two pre-candidates grant each other and split the vote', [
    core('vote'),
    'request.from < replica.id',
    'false',
  ]),
  'every-term-saved': mutation('each waiting term is saved, although a newer one replaces it', [
    'raft/src/driver/disk-work.ts',
    'this.#nextSteps.splice(0)',
    'this.#nextSteps.splice(0, 1)',
  ]),
  'heartbeats-wait-for-sync': mutation("a heartbeat response waits for the follower's syncs", [
    core('follower'),
    'if (writes ||',
    'if (true ||',
  ]),
  'slow-leader-stays': mutation('a leader whose disk is slow or hangs keeps its leadership', [
    DRIVER,
    'this.#core.storeLagMs',
    '0',
  ]),
  'slow-leaders-alternate': mutation('a leader resigns although all disks are equally slow', [
    core('store-lag'),
    'LATE_FACTOR * commitMs',
    '0',
  ]),
  'slow-successor': mutation('a leader with a slow disk transfers to another slow disk', [
    core('transfer'),
    'moreLagMs === 0',
    'true',
  ]),
  'time-not-adopted': mutation('a new leader continues from its own wall clock', [
    'raft/src/driver/group-clock.ts',
    'this.#timeMs -= isLate ...;',
    '',
  ]),
  'correction-lost-at-start': inClocks('a restart continues from the corrected wall clock', [
    'raft/src/driver/group-clock.ts',
    'this.#timeMs -= this.startOffsetMs;',
    '',
  ]),
  'correction-only-saved': inClocks('a restart ignores a correction after the last checkpoint', [
    'broker/src/state/start-clock.ts',
    'offsetMs = command.offsetMs;',
    ';',
  ]),
  'correction-moves-time': inClocks('a correction steps group time, which ends delays and leases', [
    CORRECTION,
    'await proposer.command(',
    'clock.advanceTo(wallMs); await proposer.command(',
  ]),
  'correction-not-shown': inClocks('store times ignore a step back', [
    'protocol/src/stored/clock-corrections.ts',
    'timeMs - groupMs + wallMs',
    'Math.max(timeMs, timeMs - groupMs + wallMs)',
  ]),
  'correction-not-searched': inClocks('a search by time ignores the corrections', [
    'broker/src/leader/offsets/group-offsets.ts',
    'tables.clock.corrections.toGroupMs(timestampMs)',
    'timestampMs',
  ]),
  'no-noop': mutation(
    'a new leader commits its log without appending a no-op entry',
    [
      core('leader'),
      'appendNoop(replica, replica.leader);',
      'replica.commitThrough(noopIndex - 1);',
    ],
    [DRIVER, '>= noopIndex', '>= noopIndex - 1'],
  ),
  'commit-old-term': mutation('a leader commits entries of earlier terms by counting replicas', [
    core('leader'),
    'if (index < leader.noopIndex) return;',
    '',
  ]),
  'log-always-restarted': mutation('a snapshot install always discards the log', [
    'broker-store/src/install/install-inbox.ts',
    'if (log.isIncomplete || reaches(log, received))',
    'if (false)',
  ]),
  'half-is-enough': mutation('a majority is half of the replicas, rounded down', [
    core('quorum'),
    '/ 2) + 1',
    '/ 2)',
  ]),
  'old-leader-obeyed': mutation('messages from earlier terms are accepted', [
    core('raft-core'),
    'message.term < replica.term',
    'false',
  ]),
  'leader-counts-unsynced': mutation('a leader counts its own copy before it is synced', [
    core('leader'),
    '= replica.durableIndex;',
    '= replica.log.lastIndex;',
  ]),
  'heartbeat-acks-unsynced': mutation('a heartbeat response acknowledges unsynced entries', [
    core('follower'),
    'Math.min(knownIndex, replica.durableIndex)',
    'knownIndex',
  ]),
  'commit-as-told': mutation(
    "a follower adopts the leader's commit index even if its entries do not match",
    [
      core('follower'),
      'request.commitIndex, provenIndex',
      'request.commitIndex, replica.log.lastIndex',
    ],
  ),
  'previous-term-unchecked': mutation(
    "a follower appends without checking the previous entry's term",
    [core('follower'), 'return matches;', 'return true;'],
  ),
  'truncate-unproven': mutation('a delayed append request truncates newer entries', [
    core('follower'),
    '=== entries[i].term) continue',
    '=== entries[i].term && index <= commitIndex) continue',
  ]),
  'window-not-reset': mutation('lost requests stay in the in-flight window', [
    core('progress'),
    'this.#head = 0; this.#count = 0; this.#bytes = 0;',
    '',
  ]),
  'reads-unconfirmed': mutation('a leader serves reads without confirming its leadership', [
    core('leader'),
    'let responded = 1',
    'let responded = Infinity',
  ]),
  'read-round-reused': mutation('a read is confirmed by the previous heartbeat round', [
    core('leader'),
    'isVoter && readRound >= reads.round',
    'isVoter && readRound >= Math.max(1, reads.round - 1)',
  ]),
  'reads-before-noop': mutation('a new leader serves reads before it has committed an entry', [
    core('leader'),
    'replica.commitIndex < leader.noopIndex',
    'false',
  ]),
  'apply-before-commit': mutation('entries are applied as soon as they are on the local disk', [
    DRIVER,
    'run(this.#committedThrough)',
    'run(Math.max(this.#committedThrough, this.#core.durableIndex))',
  ]),
  'early-ack-unsynced': mutation('with ASYNC, a leader acknowledges before its own sync', [
    EARLY,
    '|| next.index > core.durableIndex',
    '',
  ]),
  'lag-unbounded': mutation('with ASYNC, a leader acknowledges regardless of replication lag', [
    EARLY,
    '>= this.#lagMaxMs',
    '>= Infinity',
  ]),
  'lease-unchecked': mutation(
    'the leader lease is checked by a timer only, not before sends and acknowledgments',
    // The replacement must not name `core`: the bundler renames that parameter.
    [EARLY, 'leaseValid(nowMs)', 'role.startsWith("leader")'],
    [core('raft-core'), 'input.kind !== "propose"', 'input.kind === "tick"'],
    [DRIVER, 'gapMs <= this.#stallMs', 'true'],
  ),
  'lost-disk-votes': mutation('a replica votes although it knows that it lost its data', [
    core('vote'),
    '|| replica.lostDisk',
    '',
  ]),
  'sync-retried': mutation('a failed log sync is retried and trusted', [
    log('log-writer'),
    'segment.file.sync()',
    'segment.file.sync().catch(() => segment.file.sync())',
  ]),
  'tail-not-rewritten': mutation(
    'after a failed sync, the next process trusts the log in the page cache',
    [log('recovery'), 'await rewrite(...;', ''],
  ),
  'header-not-rewritten': mutation(
    'after a failed sync, the next process trusts the segment header',
    [log('recovery'), 'await file.write([encodeSegmentHeader...;', ''],
  ),
  'directory-not-synced': mutation(
    'entries are written to a new segment whose directory is not synced',
    [log('segment-file'), 'await disk.syncDirectory(directory);', ''],
  ),
  'slots-not-synced': mutation('term and vote are written but never synced', [
    SLOTS,
    'await file.sync();',
    '',
  ]),
  'length-trusted': inDisks('an entry is validated by its length, not by its checksum', [
    core('entry'),
    '!== header.payloadCrc',
    '=== null',
  ]),
  'mark-ahead': mutation('the log marks data as durable before syncing it', [
    log('log-writer'),
    'durableEnd: this.#durableEnd, batchEnd: end, strict: true',
    'durableEnd: end, batchEnd: end, strict: true',
  ]),
  'stale-tail-kept': mutation('replaced entries stay in the segment after the new entries', [
    log('log-writer'),
    'await keep.file.truncate(...;',
    '',
  ]),
  'stale-segment-kept': mutation('segments of replaced entries are not deleted', [
    log('log-writer'),
    'await this.#removeFiles(...;',
    '',
  ]),
  'damage-skipped': inDisks('a corrupt entry in the middle of the log is treated as a torn write', [
    log('recovery'),
    'if (peers === void 0) return false;',
    'return false;',
  ]),
  'torn-tail-trusted': inDisks('a replica that truncates its last batch votes as before', [
    log('recovery'),
    'await peers.tailLost(lost);',
    ';',
  ]),
  'lost-entry-ignored': inDisks('such a replica trusts a candidate that lacks the batch', [
    core('vote'),
    'return !covers(request, lastLostEntry.index, lastLostEntry.term);',
    'return false;',
  ]),
  'incomplete-log-used': inDisks('a replica takes part before it has repaired its log', [
    REPAIR,
    'return this.#log.isIncomplete || this.#mustReopen;',
    'return this.#mustReopen;',
  ]),
  'damage-forgotten': inDisks('damage that a running replica finds is not repaired', [
    REPAIR,
    'this.#log.watchDamage(() => this.wake());',
    '',
  ]),
  'gap-not-repaired': inDisks(
    'a running replica rejects the copies of entries that a damaged index file cannot locate',
    [
      log('log-damage'),
      'this.headerlessAt(index) ?? segment.gapAt(index)',
      'this.headerlessAt(index)',
    ],
  ),
  'index-not-rewritten': inDisks('a running replica leaves the index file of a segment damaged', [
    log('sealed-index'),
    'if (sidecar === null) return false;',
    'return false;',
  ]),
  'sole-not-awaited': withWitness('a leader commits alone before the witness has responded', [
    core('witness-progress'),
    'this.isMarkSole && this.isMarkStored &&',
    'this.isMarkSole &&',
  ]),
  'older-mark-accepted': withWitness('the response to an older mark confirms a sole copy', [
    core('witness-progress'),
    'return this.#storedSequence === this.sequence;',
    'return this.#storedSequence > 0;',
  ]),
  'index-instead-of-sole': withWitness('a leader that commits alone sends only an index', [
    core('marks'),
    'round, sequence, index,',
    'round, sequence, index: index || replica.log.lastIndex,',
  ]),
  'witness-counts-on': withWitness('a leader commits alone after it has ended the sole mark', [
    core('witness-progress'),
    'this.isMarkSole && this.isMarkStored &&',
    'this.sequence > 1 && this.isMarkStored &&',
  ]),
  'mark-at-follower': withWitness("the mark that ends a sole copy has the follower's index", [
    core('marks'),
    'witness.mark(replica.log.lastIndex,',
    'witness.mark(follower.matchIndex,',
  ]),
  'mark-sequence-ignored': withWitness('a delayed mark replaces a newer one', [
    core('witness'),
    'sequence > record.mark.sequence;',
    'sequence > 0 && sequence !== this.#record.mark.sequence;',
  ]),
  'sole-not-synced': withWitness('the witness counts for entries that the leader has not synced', [
    core('marks'),
    'return replica.flushesLater ...;',
    'return replica.log.lastIndex;',
  ]),
  'sole-not-flushed': withWitness('with ASYNC_FLUSH, a sole copy counts before it is flushed', [
    core('marks'),
    'return replica.flushesLater ...;',
    'return replica.durableIndex;',
  ]),
  'lag-ignored': withWitness('a leader waits for a slow follower as long as anything commits', [
    core('in-sync'),
    'return Math.min(this.#stallEndMs, lagEndMs);',
    'return this.#stallEndMs;',
  ]),
  'load-excludes': withWitness('a follower at full speed is excluded for its backlog', [
    core('in-sync'),
    'Math.max(this.#roundBeganMs + limitMs, this.#fullSpeedUntilMs)',
    'this.#roundBeganMs + limitMs',
  ]),
  'slow-follower-throttles': withWitness('a sole copy slows down for a slow follower', [
    core('in-sync'),
    'Math.min(this.#stallEndMs, this.#fullSpeedUntilMs)',
    'this.#stallEndMs',
  ]),
  'probation-skipped': withWitness('an excluded follower counts again after one good round', [
    core('in-sync'),
    'nowMs - this.#slowMs < this.#probationMs;',
    'false;',
  ]),
  'lossy-leader-stays': withWitness('a leader with a poor network bars the healthy follower', [
    core('link-quality'),
    'return nowMs - secondLastMs ...;',
    'return false;',
  ]),
  'syncing-record-kept': withWitness('a former sole copy still claims to sync every entry', [
    'raft/src/log/boot-manifest.ts',
    'this.#unsynced = !isSyncing;',
    'this.#unsynced = false;',
  ]),
  'mark-not-checked': withWitness('the witness votes without checking its mark', [
    core('witness'),
    '|| !hasCommittedEntries(...),',
    ',',
  ]),
  'sole-loss-not-flagged': withWitness(
    'the witness vouches for a sole copy with an unverified log',
    [core('witness'), '&& !request.logUnverified', ''],
  ),
  'witness-record-lost': withWitness('the witness restarts without its record', [
    'raft/src/log/file-witness-store.ts',
    'payload === null ?',
    'true ?',
  ]),
  'discarded-unproven': inDisks('damaged entries are discarded when no peer responds', [
    REPAIR,
    'lacking.length >= majority(voters.length)',
    'true',
  ]),
  'uncommitted-damage-kept': inDisks('a damaged entry that no other replica has blocks its log', [
    REPAIR,
    'lacking.length >= majority(voters.length)',
    'false',
  ]),
  'applied-hole-kept': inDisks('an applied hole before an uncommitted entry blocks its log', [
    REPAIR,
    'this.#log.nextKnownIndex(index) >',
    'index >',
  ]),
  'hole-term-not-inferred': inDisks(
    'an entry without a header is requested only from replicas that have the next entry',
    [REPAIR, 'await this.#repairCopy(this.#inferCopy(range))', '0'],
  ),
  'master-tail-not-restored': inDisks(
    'a master does not copy the entries that it lost from its slave',
    [REPAIR, 'await this.#restoreTail();', ';'],
  ),
  'master-asks-only-slave': inDisks(
    'the master of a growing pair does not copy the entries that only the new replica has',
    [REPAIR, 'return isSoleVoter ?', 'return false ?'],
  ),
  'damaged-leader-stays': inDisks(
    'a leader keeps leading with damage that only a snapshot can pass',
    [REPAIR, 'return deleted.peer;', 'return null;'],
  ),
  'retention-by-wall-clock': mutation(
    "retention measures segment age with the machine's wall clock",
    [
      'broker/src/leader/retention/retention-guard.ts',
      'Math.min(nowMs - ageMs, ...passedMs - ageMs))',
      'this.#clock.wallMs() - ageMs',
    ],
  ),
  'applied-index-apart': inBroker('the applied index is saved in a different batch than its rows', [
    'broker-store/src/state-store/kv-state-store.ts',
    'return this.#kv.write({ puts: [meta, ...;',
    'await this.#kv.write({ puts, deletes }); return this.#kv.write({ puts: [meta], deletes: [] });',
  ]),
  'filling-forgotten': inBroker(
    'after a snapshot install, a replica forgets that its ConsumeQueues are incomplete',
    [RECOVERY, 'return filling(installed);', ';'],
    [RECOVERY, '< appliedIndex) return false;', '< appliedIndex) return true;'],
  ),
  'offsets-off-log': inBroker('the leader does not replicate committed consumer offsets', [
    'broker/src/leader/offsets/group-offsets.ts',
    'const result = proposer.command(',
    'const { tables } = this.#options; const result = ((command) => applyCommand({ tables, nowMs: tables.appliedAtMs }, command, null))(',
  ]),
  'timer-clocks-mixed': inBroker('delivery times are compared with the monotonic clock', [
    'broker/src/leader/timers/timer-service.ts',
    'this.#claimBatch(nowMs)',
    'this.#claimBatch(clock.monotonicMs())',
  ]),
  'state-damage-ignored': inBroker('a replica keeps running on a damaged state store', [
    FAULTS,
    'if (this.#reopensFor !== null) return',
    'if (this.#reopensFor !== null && !this.#isStateDamaged) return',
  ]),
  'damaged-queue-kept': inBroker('a replica reopens its data with the damaged ConsumeQueue file', [
    FAULTS,
    'this.#options.deleteFile(path);',
    '',
  ]),
  'receipts-unsigned': inBroker('the signature of a receipt handle is not verified', [
    'protocol/src/handles/receipt-handle.ts',
    'wrong === 0',
    'true',
  ]),
  'run-offset-shared': inBroker('every call of a run gets the offset of its first message', [
    'broker/src/leader/send/message-run.ts',
    'runOffset + this.#firstMessages[i]',
    'runOffset',
  ]),
  'run-tags-dropped': inBroker('the rows of a run have no tag hash', [
    'broker/src/state/commands/message-run.ts',
    'message.tagHash()',
    '0',
  ]),
  'stale-offsets-trusted': withRemoting(
    'a remoting consumer keeps its offsets when its topic is recreated',
    ['broker/src/leader/messaging-service.ts', 'this.cursors.topicDeleted(topic);', ''],
    [PULLS, '#isRecreated(topic) {', '#isRecreated() { return false;'],
  ),
  'unknown-commits-trusted': withRemoting('the commit of an unknown client undoes a reset', [
    DECISION,
    'return offset <= cursor.servedOffset;',
    'return cursor.phase === "new" || offset <= cursor.servedOffset;',
  ]),
  'unknown-push-trusted': withRemoting('a push consumer without a heartbeat ignores a reset', [
    DECISION,
    'return queue.committedOffset !== null && isChanged;',
    'return false;',
  ]),
  'unknown-pulls-moved': withRemoting('after a reset, a new consumer loses its checkpoint', [
    DECISION,
    'if (!repeatsCommits(request, queue)) return false;',
    'if (type === "commit" && !repeatsCommits(request, queue)) return false;',
  ]),
  'offset-read-trusted': withRemoting('a client that has only read the offset undoes a reset', [
    DECISION,
    'return offset <= cursor.servedOffset;',
    'return offset <= cursor.servedOffset || (cursor.queriedOffset >= 0 && !cursor.hasPulled);',
  ]),
  'any-pull-trusted': withRemoting('a client that has pulled once undoes a reset', [
    DECISION,
    'return offset <= cursor.servedOffset;',
    'return cursor.servedOffset >= 0;',
  ]),
  'group-pulls-ignored': withRemoting('a driver cannot commit what its executor has pulled', [
    DECISION,
    'return queue.served?.has(offset - 1) === true;',
    'return false;',
  ]),
  'any-group-pull-trusted': withRemoting('any pull of its group lets a client undo a reset', [
    DECISION,
    'return queue.served?.has(offset - 1) === true;',
    'return queue.served !== undefined;',
  ]),
  'new-group-suspected': withRemoting(
    'a tool cannot commit for a group that is newer than its recreated topic',
    [PULLS, 'const isOlderGroup = ...;', 'const isOlderGroup = true;'],
  ),
  'queue-reset-refused': withRemoting('mqadmin cannot reset one queue after another reset', [
    'protocol/src/sdk/behaviors.ts',
    'version >= V5_1_0 &&',
    'false &&',
  ]),
  'creation-time-not-loaded': withRemoting('a restart loses the creation times of topics', [
    'broker-store/src/schema/row-codecs.ts',
    'const createdAtMs =',
    'const createdAtMs = 0, ignored =',
  ]),
  'last-attempt-shared': inBroker('a reported failure puts even a last attempt into a batch', [
    'broker/src/leader/receive/suspects.ts',
    'if (hasOneAttemptLeft(history, maxAttempts)) return true;',
    'if (hasOneAttemptLeft(history, maxAttempts) && state.lastOutcome?.(offset) !== "reported") return true;',
  ]),
  'pulls-unordered': withRemoting(
    'an orderly remoting consumer reads a new queue before it has finished the old queues',
    [PULLS, 'if (isBroadcasting(kind)) return false;', 'return false;'],
  ),
  'deferred-commit-confirmed': withRemoting('a commit is confirmed while it is only deferred', [
    PULLS,
    'isAwaited && this.#isDeferred(queue, offset)',
    'false',
  ]),
  'deferred-commits-late': withRemoting('deferred commits wait for the next command', [
    DEFERRED,
    'setTimer(DEFER_MS,',
    'setTimer(1e6,',
  ]),
  'deferred-commits-not-transferred': withRemoting(
    'a leader defers commits while it transfers leadership',
    [DEFERRED, '&& !this.#options.proposer.isTransferring', ''],
    [DRIVER, 'this.#options.beforeTransfer?.()', 'false'],
  ),
  'other-queue-woken': withRemoting('only the first queue with new messages wakes its pulls', [
    'broker/src/leader/receive/poll-registry.ts',
    'new Set(queueIds)',
    'new Set(queueIds.slice(0, 1))',
  ]),
  'lock-too-short': withRemoting(
    'a queue lock ends 35 s after its renewal, while the listener of its owner may still run',
    ['broker/src/cluster/peers/orderly-locks.ts', 'ownedMs: LOCK_OWNED_MS', 'ownedMs: 35000'],
  ),
  'other-filters-ignored': inSubscriptions(
    'a member skips the messages that only another member selects',
    [OVERLAPS, '&& others.length === 0', ''],
  ),
  'overlap-forgotten': inSubscriptions(
    'a new leader knows only the members that have called it',
    [OVERLAPS, 'if (brokerGroup === tables.metadata.brokerGroup)', 'if (false)'],
    [OVERLAPS, 'this.#groups.set(group, this.#saved(...);', ''],
  ),
  'lost-offsets-trusted': inWorkload('deployments')(
    'a promoted slave accepts offsets from the lost history',
    [PULLS, '#divergedAtMs() {', '#divergedAtMs() { return null;'],
  ),
  'pop-count-uncapped': inModes("a POP delivery shows a count above its client's limit", [
    POP_LIMIT,
    'Math.min(retries,',
    '((shown, cap) => (isOld ? Math.min(shown, cap) : shown))(retries,',
  ]),
  'pop-age-ignored': inModes("an old POP delivery shows the count of its client's limit", [
    POP_LIMIT,
    'isOld ? 1 : 0',
    '0',
  ]),
  'pop-limit-assumed': inModes('a POP client that reports no limit is taken to have the default', [
    POP_LIMIT,
    '?? 0) -',
    '?? 16) -',
  ]),
  'pop-ack-unconfirmed': inModes('a POP client that has lowered its limit discards a message', [
    POP,
    'before: confirmRetryLimit,',
    '',
  ]),
  'pop-limit-ignored': inModes("a failure at a POP client's limit is retried", [
    POP,
    'if (isLastAttempt &&',
    'if (false &&',
  ]),
  'pop-topic-trusted': inModes('a POP receipt is checked against the topic of the request', [
    POP,
    'receipt.topic ??',
    '',
  ]),
  'pop-retry-topic-shared': inModes("a POP retry topic is taken for another group's retry topic", [
    'protocol/src/model/names.ts',
    'return topic.startsWith(RETRY_TOPIC_PREFIX) &&',
    'return false &&',
  ]),
  'recall-not-stored': inBroker('a recall succeeds without an entry in the log', [
    'broker/src/leader/timers/recalls.ts',
    'await records.command({ kind: "recall-timer", dueMs: name.dueMs, id: name.id });',
    '',
  ]),
  'retries-inherited': withRemoting("a deleted group's retries go to the next group of that name", [
    'broker/src/leader/metadata/group-behavior.ts',
    'return [retryTopic(group), ...;',
    'return [];',
  ]),
  'consume-from-ignored': withRemoting("remoting members ignore their group's start position", [
    PULLS,
    'const hasStart = ...;',
    'const hasStart = false;',
  ]),
  'lane-rule-retroactive': inLanes("a lane's new rule also applies to earlier messages", [
    'broker/src/leader/receive/lane-share.ts',
    'rules.findLast(',
    'rules.map((each) => each.percent > 0 || each.where !== "" ? { ...each, fromPosition: rules[0].fromPosition } : each).findLast(',
  ]),
  'lane-not-awaited': inLanes(
    "a group passes its lane's messages in a topic in which the lane has no offsets",
    [lanes('lanes'), 'lane?.state !== "open"', 'true'],
    [lanes('lanes'), 'return lane.topics.has(', 'return this.#isDivided(lane, '],
  ),
  'lane-offset-first': inLanes("a close commits the lane's offset before the copies", [
    LANE_RETURNS,
    'await this.#store(lane, targets, returned.length,',
    'await this.#store(lane, targets, 0, [{ command }]); await this.#store(lane, targets, returned.length,',
  ]),
  'lane-copies-first': inLanes("a close commits the copies before the lane's offset", [
    LANE_RETURNS,
    '[...returned, { command }]);',
    'returned.length > 0 ? returned : [{ command }]); await this.#store(lane, targets, 0, [{ command }]);',
  ]),
  'lane-retries-dropped': inLanes("a close passes the lane's retries without a copy", [
    LANE_RETURNS,
    'isRetry ||',
    '!isRetry &&',
  ]),
  'lane-timers-kept': inLanes('a close leaves the retries that are not due', [
    LANE_RETURNS,
    'await this.#releaseRetries(lane)',
    'false',
  ]),
  'lane-letters-kept': inLanes("a close leaves the lane's dead letters", [
    LANE_RETURNS,
    'letters.fromOffset < letters.endOffset',
    'false',
  ]),
  'closed-lane-served': inLanes('a lane gets its remaining messages after the close', [
    lanes('lanes'),
    'own?.state !== "open"',
    '!own',
  ]),
  'closed-lane-forgotten': inLanes(
    'after a close, a group that is behind gets what its lane has consumed',
    [lanes('lanes'), 'this.#passed.get(lane)?.has(topic) === true', 'true'],
  ),
  'narrow-canary-served': inLanes('a canary passes messages that only its group selects', [
    lanes('lanes'),
    'return !coversLane(this.#options, own, topic, filter);',
    'return false;',
  ]),
  'added-topic-served': inLanes('a canary reads a topic that its group does not', [
    lanes('lanes'),
    'if (!own.topics.has(topic) || filter === null) return true;',
    'if (!own.topics.has(arguments[1])) return false; if (arguments[2] === null) return true;',
  ]),
  'lane-remnant-dropped': inLanes(
    'a lane that is deleted or opened again takes its rules with it',
    ['broker/src/state/commands/lanes.ts', 'lanes.put(lane.toRemnant());', ';'],
  ),
  'undone-close-repeats': inLanes(
    'after an undone close, a canary pulls what its group has got',
    [READ_RULES, 'if (isSeekRefused &&', 'if (isSeekRefused ||'],
    [READ_RULES, ') === void 0) return', ') !== void 0) return'],
  ),
  'lane-follows-filter': inLanes('a canary need only cover the current filter of its group', [
    lanes('lane-subscriptions'),
    'laneFilter(lane, topic)',
    'null',
  ]),
  'lane-takes-added-tags': inLanes("a group passes its lane's part of the tags that it has added", [
    lanes('lanes'),
    '&& belongsToLane(lane, topic,',
    '&& belongsToLane(lane, "",',
  ]),
  'paused-lane-served': inLanes('the lane of a paused group gets messages', [
    lanes('lanes'),
    '|| this.#isPaused(own.group)',
    '',
  ]),
  'open-lane-reset': inLanes('the offsets of an open lane can be reset', [
    'broker/src/leader/offsets/group-offsets.ts',
    'laneRefusal(tables, group, `reset ...`)',
    'null',
  ]),
  'open-lane-deleted': inLanes(
    'the consumer group of an open lane can be deleted',
    [
      'broker/src/leader/metadata/topics-and-groups.ts',
      'kind === "group" ? laneRefusal(...) :',
      '',
    ],
    ['broker/src/state/commands/groups.ts', 'laneRefusal(tables, name, `delete ...`)', 'null'],
  ),
  'skip-without-letter': inLanes('a skipped message does not become a dead letter', [
    'broker/src/leader/remedies/skips.ts',
    'this.#letter(queue, named)',
    '[]',
  ]),
  'learners-counted': inReplicas('learners count toward the commit quorum', [
    core('leader'),
    '= quorumValue(scratch);',
    '= [replica.durableIndex, ...leader.progress.map((one) => one.matchIndex)].sort((a, b) => b - a)[leader.scratch.length >> 1];',
  ]),
  'members-before-noop': inReplicas(
    'a new leader changes the membership before it has committed an entry',
    [core('changes'), 'replica.commitIndex >= leader.noopIndex', 'true'],
    [core('changes'), '&& isProven', ''],
  ),
  'slave-not-awaited': inPairs(
    'a synchronous master confirms entries that it has only sent to its slave',
    ['raft/src/driver/slave-acks.ts', '.matchIndex >= index', '.nextIndex > index'],
  ),
  'slave-ahead-of-master': inPairs('a master sends its slave entries that it has not stored yet', [
    core('replica'),
    'this.slave === null ? this.log.lastIndex',
    'true ? this.log.lastIndex',
  ]),
  'promotion-in-next-term': inPairs(
    'a promoted slave takes the next term, so its old master does not notice the promotion',
    [core('pair'), 'Math.max(nextEpochTerm(log.lastTerm), replica.term + 1)', 'replica.term + 1'],
  ),
  'archive-not-synced': inArchive('a part of an archive file is renamed before it is synced', [
    archive('part'),
    'await this.#file.sync(); await this.#close();',
    'await this.#close();',
  ]),
  'archive-name-not-synced': inArchive('a file is proposed before its directory is synced', [
    archive('write-archive-file'),
    'await disk.syncDirectory(directory);',
    '',
  ]),
  'fetch-unverified': inArchive('a fetched archive file is not verified', [
    archive('local-files'),
    '!isSamePart(writer, file[part])',
    'false',
  ]),
  'repair-by-file': inArchive(
    'a replica does not serve the intact blocks of a damaged file',
    [PART_SERVER, 'if (copy === 1)', ''],
    [PART_SERVER, 'return held ??', 'if (held === null) return null; return held ??'],
  ),
  'job-before-checkpoint': inArchive('a job reads entries that no durable checkpoint covers', [
    JOBS,
    'checkpoints.savedIndex < appliedIndex',
    'false',
  ]),
  'deleted-before-fetch': inArchive('a replica deletes data before it has the replacement', [
    'broker/src/archive/fetch/inventory.ts',
    '.every((file) => isHeld(archive, file))',
    '.every(() => true)',
  ]),
  'backlog-trimmed': inArchive('a full disk trims unconsumed messages by default', [
    retention('disk-policy'),
    'forced = deletesAll ?',
    'forced = true ?',
  ]),
  'own-limits-only': inArchive('the leader ignores the retention settings of other replicas', [
    retention('group-limits'),
    'live.isClusterWide(name)',
    'true',
  ]),
  'deleted-before-majority': inArchive('a segment is deleted before a majority has its files', [
    'broker/src/archive/deletion.ts',
    'onDisks.length === 0',
    'true',
  ]),
  'installed-before-fetch': inArchive(
    'a snapshot replaces the log before the replica has the files for it',
    ['broker/src/archive/archive-sync.ts', 'options.inbox.guard = this.#expected;', ''],
  ),
  'elected-before-install': inArchive(
    'a replica that awaits a snapshot starts an election, and gets votes',
    [
      core('follower'),
      'replica.effects.needsInstall =',
      'if (replica.awaits && request.needsInstall) return campaign(replica, true); replica.awaits = replica.effects.needsInstall =',
    ],
    [
      core('vote'),
      'log.lastIndex, log.lastTerm);',
      'arguments[0].log.lastIndex, arguments[0].log.lastTerm) || request.lastIndex + 1 < arguments[0].log.firstIndex;',
    ],
  ),
  'catalog-not-saved': inArchive('data is deleted before the catalog is in a durable checkpoint', [
    CLEANER,
    'await this.#isDurable(state.appliedIndex)',
    'true',
  ]),
  'deleted-before-snapshot': inArchive(
    'a segment is deleted without a local snapshot of the state',
    [SNAPSHOTS, 'this.#catalogEnd() < endPosition) return false;', 'true) return true;'],
    [SNAPSHOTS, '!snapshot.reaches(log.firstIndex) ||', ''],
  ),
  'undecided-file-deleted': inArchive('a file is deleted while its proposal is undecided', [
    JOBS,
    'await this.#propose(term, [{ kind: "replace-files",',
    'this.#inUse.clear(); await this.#propose(term, [{ kind: "replace-files",',
  ]),
  'stale-job-listed': inArchive('the catalog accepts a change from an earlier term', [
    CATALOG,
    'term !== command.term ||',
    '',
  ]),
  'unavailable-is-deleted': inArchive('an archived message that cannot be read looks deleted', [
    'broker/src/state/combined-log.ts',
    '?.readRecord(position, sizeBytes)',
    '?.readRecord(arguments[0], arguments[1]).catch(() => null)',
  ]),
  'jobs-do-not-shrink': inArchive('archive jobs keep their size on a disk that is almost full', [
    'broker/src/archive/write/planner.ts',
    ', freeBytes / 4',
    '',
  ]),
  'archive-error-fatal': inArchive('a disk error stops a replica that fetches an archive file', [
    'broker/src/archive/fetch/fetcher.ts',
    'return await this.#explain(file, damage, copies); } catch (error) {',
    'return await this.#explain(file, damage, copies); } catch (error) { if (error.syscall) throw error;',
  ]),
  'upload-unverified': inArchive('a location is listed before its objects were read back', [
    TIER,
    '!(await stored.next()).done',
    'false',
  ]),
  'object-damage-forgotten': inArchive('a restart forgets that an object is damaged', [
    'broker/src/state/tables/archive-table.ts',
    'new FileRow(ROWS.decode(',
    '((loaded) => new FileRow(withDamage(loaded, [])))(ROWS.decode(',
  ]),
  'object-not-verified': inArchive('a replica deletes its copy without reading the object', [
    CLEANER,
    'objects.verifyData(step.file)',
    'true',
  ]),
  'location-reused': inArchive('a second upload of a file overwrites the first', [
    TIER,
    '${file.name}-${newId()}',
    '${file.name}',
  ]),
  'abandoned-upload-kept': inArchive('the objects of an abandoned upload are never deleted', [
    'broker/src/state/tables/bucket-table.ts',
    'this.release(this.upload, nowMs);',
    '',
  ]),
  'replacement-not-uploaded': inArchive('a file on one disk replaces a file in the bucket', [
    TIER,
    '!hasRecords(output)',
    'true',
  ]),
  'shorter-log-recovered': inRecovery('the recovery plan picks the shorter log', [
    PLAN,
    'b.lastIndex - a.lastIndex',
    'a.lastIndex - b.lastIndex',
  ]),
  'stayers-keep-voting': inRecovery('the replicas that stay in a recovery do not stop voting', [
    'broker/src/cluster/replicas/group-recovery.ts',
    'if (stopsVoting)',
    'if (false)',
  ]),
  'loss-not-announced': inRecovery('every recovery is announced as lossless', [
    PLAN,
    'later.length === 0 && provesNoLoss(leader, running)',
    'true',
  ]),
  'diverged-log-truncated': inRecovery(
    'after a recovery, a diverged follower truncates its log instead of setting it aside',
    [DRIVER, 'isPromotedSince(lastTerm, request.term) ?', 'false ?'],
  ),
  'loss-announced-late': inRecovery('the announced loss begins with the last entry of the log', [
    'broker/src/cluster/replicas/member-reports.ts',
    '- driver.leaseMs',
    '',
  ]),
  'links-not-exercised': inFailover('a connection counts although its peer does not respond', [
    'broker/src/cluster/replicas/member-reports.ts',
    '< MISSES_MAX',
    '< Infinity',
  ]),
  'disk-not-probed': inFailover('an idle member writes only during a failover', [
    'broker/src/cluster/replicas/failover-check.ts',
    'collected.length > 1',
    'false',
  ]),
  'hanging-disk-counts': inFailover('a member whose disk hangs counts for a failover', [
    RISKS,
    'if (one.isDiskHanging)',
    'if (false)',
  ]),
  'full-disk-may-lead': inFailover('a replica with a full disk is taken for a fit leader', [
    RISKS,
    'return mayElectFull ||',
    'return',
  ]),
};

/** Assertions are disabled, so that the simulator's own invariants must find the bug. */
export const NO_ASSERTIONS: Edit = ['base/src/assert.ts', 'if (!condition)', 'if (false)'];

/**
 * Applies an edit to the text of a bundle.
 * @throws Error unless the edit matches exactly once, and uses no name that the bundler has changed
 */
export function edited(program: string, [file, from, to]: Edit): string {
  // The bundler numbers names that occur in several sources.
  const literals = from.split('...').map((part) =>
    part
      .replace(/[^\w\s]/g, '\\$&')
      .replace(/[a-z]\w*/gi, '$&\\d*')
      .replace(/\s+/g, '\\s+'),
  );
  const pattern = new RegExp(literals.join('.*?'), 'g');
  let count = 0;
  const replacement = (match: string, at: number, source: string): string => {
    count++;
    checkNames(to, source.slice(0, at + match.length));
    return to;
  };
  // The bundler puts the path of each source in front of what comes from it.
  const parts = program
    .split(/^(?=\/\/ \S+\.[cm]?[jt]s$)/m)
    .map((part) =>
      part.startsWith(`// packages/${file}\n`) ? part.replace(pattern, replacement) : part,
    );
  if (count !== 1)
    throw new Error(
      `"${from}" occurs ${count} times in the bundled ${file}, expected once; update sim/cluster/edits.ts`,
    );
  return parts.join('');
}

/** A variable that the bundler has numbered would silently become a global of the same name. */
function checkNames(replacement: string, precedingCode: string): void {
  const variables = (code: string): string[] =>
    code.replace(/'.*?'|".*?"/g, '').match(/(?<![.#\w])[a-z]\w*\b(?!:)/gi) ?? [];
  const preceding = variables(precedingCode);
  for (const name of variables(replacement)) {
    const bundled = preceding.findLast((one) => one.replace(/\d+$/, '') === name) ?? name;
    if (bundled !== name)
      throw new Error(
        `the bundler has renamed ${name} to ${bundled}; write "${replacement}" without it in sim/cluster/edits.ts`,
      );
  }
}

/*
 * Repair of damaged log entries from the other replicas (R39,
 * `docs/internals/adr/0063-log-repair.md`). Source: Alagappan et al., "Protocol-Aware Recovery for
 * Consensus-Based Storage", FAST 2018.
 *
 * Invariants:
 * - An entry is overwritten only by a copy from the same log. Log matching proves that, so the copy
 *   may come from any replica, and no leader is needed. Only an operator can accept another copy.
 * - Damaged entries are discarded only if a majority of the voters proves that they are not needed.
 *   Otherwise they stay in the log, and stay reported.
 */

import { type CancelTimer, type Logger, type SchedulingClock } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  entryType,
  readEntry,
  readEntryHeader,
  type Entry,
} from '../core/entry.js';
import { isPromotedSince } from '../core/epoch.js';
import { majority } from '../core/quorum.js';
import { type RaftCore } from '../core/raft-core.js';
import {
  type NodeId,
  type RepairMessage,
  type RepairRequest,
  type RepairResponse,
} from '../core/types.js';
import {
  type DamagedRange,
  type LogStorage,
  type RepairableLog,
  type Transport,
} from '../ports.js';
import { damageAt, RepairSource } from './repair-source.js';

/** The pause after a round that left damage doubles up to this many timeouts. */
const PAUSE_TIMEOUTS_MAX = 8;

/** The dependencies for repairing the log, and for serving the repairs of other replicas. */
export interface LogRepairParts {
  readonly log: LogStorage & RepairableLog;
  /** Durably records that the log is about to lose entries that it may have acknowledged (R23). */
  readonly markLogUnverified: () => Promise<void>;
  /** Called at most once. The callee must stop this driver and reopen the data directory. */
  readonly reopen: () => void;
  /**
   * Where the content of these entries exists outside the log, so that compaction will end their
   * damage: on this replica, or on each one that has deleted them. Default: nowhere.
   */
  readonly archivedAt?: (range: DamagedRange) => 'here' | 'peers' | null;
}

export interface LogRepairOptions {
  readonly parts: LogRepairParts;
  readonly core: () => Pick<
    RaftCore,
    'id' | 'term' | 'members' | 'voters' | 'recovery' | 'commitIndex' | 'slave' | 'role' | 'witness'
  >;
  readonly appliedIndex: () => number;
  /** See `StateInbox.mayDiscardLog`. */
  readonly mayDiscardLog: (source: NodeId) => Promise<boolean>;
  readonly transport: Pick<Transport, 'send' | 'isConnected'>;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  /** How long to wait for a response. */
  readonly timeoutMs: number;
  /** The size of one response. */
  readonly partBytes: number;
  /** Entries that were damaged can be read again. */
  readonly repaired: () => void;
  readonly failed: (error: unknown) => void;
}

/** The state of the repair of a damaged log. */
export interface RepairStatus {
  readonly damage: readonly DamagedRange[];
  /** The replica takes no part in Raft until the damage is repaired. */
  readonly isBlocking: boolean;
  /** Nothing is lost even without an intact copy: all the damage only waits for compaction. */
  readonly isArchived?: boolean;
  /**
   * The members that did not respond in the last round that left damage. Empty if all responded, so
   * that no intact copy exists. Null until such a round has ended.
   */
  readonly silentPeers: readonly NodeId[] | null;
}

/** Identifies consecutive entries by the term of the last one, which is their anchor. */
export interface LogCopy {
  readonly fromIndex: number;
  readonly throughIndex: number;
  readonly lastTerm: number;
}

type Wanted = Pick<RepairRequest, 'fromIndex' | 'throughIndex' | 'anchorIndex' | 'anchorTerm'>;

/** What the replicas that responded know about one entry. */
type Responses = Map<NodeId, RepairResponse>;

/** Fetches copies of the damaged entries in rounds, one request at a time, until none is left. */
export class LogRepair {
  readonly #options: LogRepairOptions;
  readonly #log: LogStorage & RepairableLog;
  readonly #source: RepairSource;
  /** Ends the request in flight. */
  #responded: ((response: RepairResponse | null) => void) | null = null;
  #requestId = 0;
  #cancelPause: CancelTimer = () => undefined;
  #pauseTimeouts = 1;
  #isRunning = false;
  /** The damage or the connections changed during the current round. */
  #runsAgain = false;
  /** The log is being changed in a way that the core does not know of. */
  #mustReopen = false;
  #isStopped = false;
  /** Tombstones were written since the log was opened. */
  #hasTombstones = false;
  /** The copy that an operator has accepted, until a round takes it. */
  #acceptedCopy: LogCopy | null = null;
  #silentPeers: readonly NodeId[] | null = null;
  #wasArchived = false;
  /** Those of the current round, which are not asked again in it. */
  #silent = new Set<NodeId>();
  /** The responses on which this replica may yet discard its log, or has discarded it. */
  #responses: Responses = new Map();

  /** A voter whose retention has deleted the damaged entry at `index`. */
  #deletedBy: { readonly peer: NodeId; readonly index: number } | null = null;

  constructor(options: LogRepairOptions) {
    this.#options = options;
    this.#log = options.parts.log;
    this.#source = new RepairSource(this.#log);
  }

  /** Whether the core must not run, because the log is not what it would assume. */
  get isBlocking(): boolean {
    return this.#log.isIncomplete || this.#mustReopen;
  }

  /** Null if the log has no known damage. */
  get status(): RepairStatus | null {
    const { damage } = this.#log;
    if (damage.length === 0 && !this.isBlocking) return null;
    const isArchived = damage.every((range) => this.#isArchived(range));
    return { damage, isBlocking: this.isBlocking, isArchived, silentPeers: this.#silentPeers };
  }

  /**
   * A voter that is a better leader, because it has deleted an entry that no replica can repair. It
   * sends a snapshot to a follower that needs the entry, and its consumers skip it as expired.
   */
  get successor(): NodeId | null {
    const deleted = this.#deletedBy;
    if (deleted === null || damageAt(this.#log, deleted.index) === undefined) return null;
    const isReadable = this.#log.damage.every(
      (range) =>
        range.fromIndex > deleted.index || this.#options.parts.archivedAt?.(range) === 'here',
    );
    if (isReadable) return null;
    return deleted.peer;
  }

  /** Call when the core exists. */
  start(): void {
    this.#log.watchDamage(() => this.wake());
    this.wake();
  }

  /** Starts a round soon if there is damage. Call when a peer has connected. */
  wake(): void {
    if (this.#isRunning) this.#runsAgain = true;
    // The round also tells the driver about damage that has ended in another way.
    else if (this.#hasWork || this.#silentPeers !== null) this.#schedule(0);
  }

  /** Call when tombstones have replaced damaged entries (R41). */
  lossAccepted(): void {
    this.#hasTombstones = true;
    if (this.#isRunning) this.#runsAgain = true;
    else this.#schedule(0);
  }

  /** Makes the next round fetch a copy that log matching cannot prove, for entries without headers. */
  acceptCopy(copy: LogCopy): void {
    this.#acceptedCopy = copy;
    this.wake();
  }

  received(message: RepairMessage): void {
    if (message.kind === 'repair-response') {
      if (message.id === this.#requestId) this.#responded?.(message);
      return;
    }
    const { id, term, recovery, role } = this.#options.core();
    const result = this.#source.serve(message, recovery === 'none' && !this.#mustReopen);
    const outcome = this.#mayJustifyDiscard(result.outcome) ? result.outcome : 'unknown';
    const routed = {
      from: id,
      to: message.from,
      term,
      id: message.id,
      isLeader: role === 'leader',
    };
    this.#options.transport.send({ kind: 'repair-response', ...routed, ...result, outcome });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelPause();
    this.#responded?.(null);
  }

  get #hasWork(): boolean {
    // Retention may have deleted the last hole of an incomplete log, which must then be reopened.
    return this.#log.damage.length > 0 || this.#log.isIncomplete || this.#mayLackTail;
  }

  /**
   * If this replica is a master: its slave, and a replica that is being added to the pair. Their logs
   * are prefixes of this log as it was (R33).
   */
  get #copyHolders(): readonly NodeId[] {
    const { id, slave, voters, members } = this.#options.core();
    if (slave === null || slave.id === id) return [];
    const isSoleVoter = voters.length === 1 && voters[0] === id;
    return isSoleVoter ? members.map((one) => one.id).filter((one) => one !== id) : [slave.id];
  }

  /** Whether this master may have lost entries. No leader would send them again. */
  get #mayLackTail(): boolean {
    return this.#options.core().recovery === 'log-unverified' && this.#copyHolders.length > 0;
  }

  #schedule(delayMs: number): void {
    if (this.#isStopped) return;
    this.#cancelPause();
    this.#cancelPause = this.#options.clock.setTimer(delayMs, () => {
      this.#isRunning = true;
      this.#runsAgain = false;
      this.#round().catch(this.#options.failed);
    });
  }

  async #round(): Promise<void> {
    const { parts, logger, timeoutMs } = this.#options;
    const log = this.#log;
    this.#silent = new Set();
    if (!log.isIncomplete) await this.#restoreTail();
    if (this.#mustReopen) return this.#isStopped ? undefined : parts.reopen();
    const accepted = this.#acceptedCopy;
    this.#acceptedCopy = null;
    let repairedCount = await this.#repairCopy(accepted);
    if (this.#isStopped) return;
    if (repairedCount > 0)
      logger.warn({ ...accepted, count: repairedCount }, 'accepted copy of log entries written');
    for (const range of log.damage) {
      // A failed read may have been temporary.
      if (!log.isIncomplete) await log.verify(range.fromPosition, 1);
      let count = await this.#repairRange(range, repairedCount === 0 || !log.isIncomplete);
      if (count + repairedCount === 0 && log.isIncomplete && !this.#mustReopen) {
        count = await this.#repairWithoutAnchor(range);
        this.#mustReopen = count > 0;
      }
      if (count === 0 && !this.#mustReopen) count = await this.#repairCopy(this.#inferCopy(range));
      if (this.#isStopped) return;
      if (count > 0) logger.warn({ ...range, count }, 'damaged log entries repaired from a peer');
      if (this.#mustReopen) return parts.reopen();
      repairedCount += count;
    }
    // Reopening shows what the repaired entries hid, and what damage is left.
    const hasChanged = repairedCount > 0 || this.#hasTombstones || log.damage.length === 0;
    if (log.isIncomplete && hasChanged) return parts.reopen();
    this.#isRunning = false;
    this.#options.repaired();
    if (!this.#hasWork) {
      this.#silentPeers = null;
      this.#pauseTimeouts = 1;
      return;
    }
    if (this.#runsAgain) return this.#schedule(0);
    if (log.damage.length > 0) this.#reportUnrepaired([...this.#silent]);
    this.#schedule(this.#pauseTimeouts * timeoutMs);
    this.#pauseTimeouts = Math.min(2 * this.#pauseTimeouts, PAUSE_TIMEOUTS_MAX);
  }

  #isArchived(range: DamagedRange): boolean {
    const place = this.#options.parts.archivedAt?.(range);
    return (
      place === 'here' || (place === 'peers' && range.fromIndex <= (this.#deletedBy?.index ?? 0))
    );
  }

  #reportUnrepaired(silentPeers: readonly NodeId[]): void {
    const needed = this.#log.damage.find((range) => !this.#isArchived(range));
    const isArchived = needed === undefined;
    const isNew =
      silentPeers.join() !== this.#silentPeers?.join() || isArchived !== this.#wasArchived;
    this.#wasArchived = isArchived;
    this.#silentPeers = silentPeers;
    if (!isNew) return;
    const { fromIndex } = needed ?? this.#log.damage[0]!;
    if (isArchived)
      return this.#options.logger.warn(
        { fromIndex },
        'damaged log entries are archived; their segment will be deleted',
      );
    this.#options.logger.error(
      { fromIndex, silentPeers },
      silentPeers.length > 0
        ? 'damaged log entries are waiting for a replica with an intact copy'
        : 'no replica has an intact copy of damaged log entries',
    );
  }

  /** Appends the entries that a follower of this master has after the end of this log (R40). */
  async #restoreTail(): Promise<void> {
    const log = this.#log;
    while (this.#mayLackTail) {
      const fromIndex = log.lastIndex + 1;
      const { term } = this.#options.core();
      const entries = await this.#fetchOwnEntries(fromIndex, Number.MAX_SAFE_INTEGER, term);
      if (entries === null || this.#isStopped || !this.#mayLackTail) return;
      if (entries[0]!.position !== log.endPosition) return;
      this.#mustReopen = true;
      await log.append(entries);
      this.#options.logger.warn(
        { fromIndex, count: entries.length },
        'end of the log restored from another replica',
      );
    }
  }

  /** Fetches entries without an anchor: this master wrote them, in any term up to `termMax`. */
  async #fetchOwnEntries(
    fromIndex: number,
    throughIndex: number,
    termMax: number,
  ): Promise<Entry[] | null> {
    const termMin = this.#log.termAt(fromIndex - 1);
    if (isPromotedSince(termMin, termMax)) return null;
    for (const peer of this.#copyHolders)
      for (let anchorTerm = termMax; anchorTerm >= termMin; anchorTerm--) {
        if (!this.#copyHolders.includes(peer)) return null;
        const wanted = { fromIndex, throughIndex, anchorIndex: throughIndex, anchorTerm };
        const result = await this.#fetch(peer, wanted);
        if (Array.isArray(result)) return result;
        if (result === null) break;
      }
    return null;
  }

  /**
   * Repairs a master's hole from a replica that lacks the anchor. The copies end at a membership entry,
   * because the group may not be a pair after it.
   * @returns how many entries were repaired
   */
  async #repairWithoutAnchor({ fromIndex, throughIndex }: DamagedRange): Promise<number> {
    if (damageAt(this.#log, fromIndex) === undefined) return 0;
    const entries = await this.#fetchOwnEntries(
      fromIndex,
      throughIndex,
      this.#log.termAt(fromIndex),
    );
    if (entries === null || this.#isStopped) return 0;
    const end = entries.findIndex(({ type }) => type === entryType.membership) + 1;
    return this.#log.repair(end > 0 ? entries.slice(0, end) : entries);
  }

  /**
   * Infers the term of a single entry that has lost its header, so that a peer without the next entry
   * can supply it. A leader starts its term with a no-op, or with a promotion. Any other entry has
   * the term of the previous one.
   * @returns null if the term is known anyway, or cannot be inferred
   */
  #inferCopy({ fromIndex, throughIndex, fromPosition, endPosition }: DamagedRange): LogCopy | null {
    const log = this.#log;
    if (fromIndex < throughIndex || damageAt(log, fromIndex) === undefined) return null;
    if (log.nextKnownIndex(fromIndex) === fromIndex) return null;
    const lastTerm = log.termAt(fromIndex - 1);
    const anchorTerm = log.termAt(fromIndex);
    const mayStartTerm =
      endPosition - fromPosition === ENTRY_HEADER_SIZE_BYTES ||
      isPromotedSince(lastTerm, anchorTerm);
    return lastTerm === anchorTerm || mayStartTerm ? null : { fromIndex, throughIndex, lastTerm };
  }

  /**
   * Fetches these entries from any peer that has them. No response counts toward discarding.
   * @returns how many entries were repaired
   */
  async #repairCopy(copy: LogCopy | null): Promise<number> {
    if (copy === null) return 0;
    const { throughIndex, lastTerm: anchorTerm } = copy;
    const wanted = { throughIndex, anchorIndex: throughIndex, anchorTerm };
    let fromIndex = copy.fromIndex;
    while (fromIndex <= throughIndex) {
      const count = await this.#repairFrom(() => ({ ...wanted, fromIndex }), new Map());
      if (count === 0) break;
      fromIndex += count;
    }
    return fromIndex - copy.fromIndex;
  }

  /**
   * @param mayDiscard false if repairs have changed an incomplete log since it was opened
   * @returns how many entries were repaired
   */
  async #repairRange(range: DamagedRange, mayDiscard: boolean): Promise<number> {
    let repairedCount = 0;
    for (let index = range.fromIndex; index <= range.throughIndex && !this.#isStopped;) {
      const responses: Responses = new Map();
      this.#responses = responses;
      const count = await this.#repairFrom(() => this.#wantedFrom(index), responses);
      if (count > 0) {
        repairedCount += count;
        index += count;
      } else {
        const isFirst = index === range.fromIndex;
        if (mayDiscard && isFirst && (await this.#discardIfUnneeded(index, responses)))
          return repairedCount;
        const { voters } = this.#options.core();
        const peer = voters.find((voter) => responses.get(voter)?.outcome === 'deleted');
        if (peer !== undefined) this.#deletedBy = { peer, index };
        const hints = [...responses.values()].map(({ nextIndex }) => nextIndex);
        index = Math.min(...hints.filter((hint) => hint > index));
      }
    }
    this.#responses = new Map();
    return repairedCount;
  }

  /** @returns the request for the damaged entries of one term from `index` on; null if there are none */
  #wantedFrom(index: number): Wanted | null {
    const log = this.#log;
    const range = damageAt(log, index);
    if (range === undefined) return null;
    // A placeholder has the term of its anchor.
    const anchorTerm = log.termAt(index);
    let { throughIndex } = range;
    while (log.termAt(throughIndex) > anchorTerm)
      throughIndex = log.firstIndexOfTermAt(throughIndex) - 1;
    const anchorIndex = log.nextKnownIndex(throughIndex);
    return { fromIndex: index, throughIndex, anchorIndex, anchorTerm };
  }

  /**
   * Asks one peer after another for damaged entries.
   * @param wantedNow called for each peer, because the log can change during a request
   * @param responses receives the responses without entries
   * @returns how many entries were repaired
   */
  async #repairFrom(wantedNow: () => Wanted | null, responses: Responses): Promise<number> {
    const log = this.#log;
    const { id, members } = this.#options.core();
    for (const { id: peer } of members) {
      const wanted = wantedNow();
      if (wanted === null || this.#isStopped) return 0;
      if (peer === id || this.#silent.has(peer)) continue;
      const result = await this.#fetch(peer, wanted);
      if (result === null) this.#silent.add(peer);
      else if (!Array.isArray(result)) responses.set(peer, result);
      else if (!this.#isStopped) {
        const count = await log.repair(result);
        if (count > 0) return count;
      }
    }
    return 0;
  }

  /** @returns null if the peer does not respond, or its entries are invalid */
  async #fetch(peer: NodeId, wanted: Wanted): Promise<Entry[] | RepairResponse | null> {
    const parts: Buffer[] = [];
    let offset = 0;
    let sizeBytes = 0;
    do {
      const response = await this.#ask(peer, { ...wanted, offset });
      if (response?.outcome !== 'entries') return response;
      if (response.body.length === 0) return null;
      // The transport may reuse the memory of the body.
      parts.push(Buffer.from(response.body));
      offset += response.body.length;
      sizeBytes ||= readEntryHeader(Buffer.concat(parts))?.sizeBytes ?? 0;
    } while (offset < (sizeBytes || ENTRY_HEADER_SIZE_BYTES));
    const bytes = Buffer.concat(parts);
    const entries: Entry[] = [];
    for (let at = 0; at < bytes.length; at += entries.at(-1)!.frame.length) {
      const entry = readEntry(bytes.subarray(at));
      if (entry?.index !== wanted.fromIndex + entries.length) return null;
      entries.push(entry);
    }
    return entries;
  }

  #ask(
    to: NodeId,
    fields: Omit<RepairRequest, 'kind' | 'from' | 'to' | 'term' | 'id' | 'sizeBytesMax'>,
  ): Promise<RepairResponse | null> {
    const { core, transport, clock, timeoutMs, partBytes: sizeBytesMax } = this.#options;
    if (this.#isStopped || !transport.isConnected(to)) return Promise.resolve(null);
    const { id: from, term } = core();
    const id = ++this.#requestId;
    return new Promise((resolve) => {
      const cancel = clock.setTimer(timeoutMs, () => this.#responded?.(null));
      this.#responded = (response) => {
        this.#responded = null;
        cancel();
        resolve(response);
      };
      transport.send({ kind: 'repair-request', from, to, term, id, ...fields, sizeBytesMax });
    });
  }

  /**
   * The entries from `index` on can be replaced by ordinary replication if a majority lacks them, so
   * they are not committed, or has deleted them, so a snapshot covers them. A log that is in use
   * keeps deleted entries that it has applied: they only wait for its own retention.
   * If one voter has deleted them, those that have them damaged count too, unless it is their turn first.
   * For a replica that has lost its disk, one replica that has deleted them is enough.
   * A witness proves nothing about an entry. In its group, the other replica is enough while it leads.
   * @returns those replicas; null if there are too few
   */
  #lackingMajority(index: number, responses: Responses): NodeId[] | null {
    const { voters, commitIndex, recovery, term, witness } = this.#options.core();
    const range = damageAt(this.#log, index);
    if (this.#isStopped || range?.fromIndex !== index) return null;
    const firstUnapplied = Math.max(index, this.#options.appliedIndex() + 1);
    // If the header is lost, the responses are about a later entry, which may be uncommitted although
    // this one is applied. No replica can then match a copy, but a leader sends it again.
    const mayBeUncommitted =
      this.#log.nextKnownIndex(index) > Math.max(firstUnapplied - 1, commitIndex);
    const lacks = (peer: NodeId): boolean => {
      const { outcome, nextIndex = 0 } = responses.get(peer) ?? {};
      if (outcome === 'deleted')
        return (
          this.#log.isIncomplete || firstUnapplied < Math.min(range.throughIndex + 1, nextIndex)
        );
      return outcome === 'absent' && mayBeUncommitted;
    };
    // No election waits for such a replica, and its log may not name the current voters yet.
    const source = [...responses.keys()].find((peer) => responses.get(peer)!.outcome === 'deleted');
    if (recovery === 'lost-disk' && source !== undefined && lacks(source)) return [source];
    const leader = [...responses.values()].find((one) => one.isLeader && one.term >= term)?.from;
    if (witness?.voter === true && leader !== undefined && lacks(leader)) return [leader];
    const hasSnapshot = voters.some(
      (peer) => responses.get(peer)?.outcome === 'deleted' && lacks(peer),
    );
    const lacking = voters.filter(
      (peer) => lacks(peer) || (hasSnapshot && this.#discardsBefore(peer, responses)),
    );
    return voters.length > 0 && lacking.length >= majority(voters.length) ? lacking : null;
  }

  /** Whether a peer has the same damage, and this replica may discard its log first. */
  #discardsBefore(peer: NodeId, responses: Responses): boolean {
    const isFirst = this.#log.isIncomplete || this.#options.core().id < peer;
    return isFirst && responses.get(peer)?.outcome === 'damaged';
  }

  /**
   * Whether a peer may get this outcome, on which it could discard its log. It may not while this replica
   * is about to discard first: a restart of the peer changes their order, and both would discard.
   */
  #mayJustifyDiscard(outcome: RepairResponse['outcome']): boolean {
    if (outcome !== 'damaged' && outcome !== 'deleted') return true;
    return ![...this.#responses.keys()].some((peer) => this.#discardsBefore(peer, this.#responses));
  }

  /** @returns whether the entries from `index` on were discarded */
  async #discardIfUnneeded(index: number, responses: Responses): Promise<boolean> {
    const source = this.#lackingMajority(index, responses)?.find(
      (voter) => responses.get(voter)!.outcome === 'deleted',
    );
    // The intact entries after the damage are discarded too.
    if (source !== undefined && !(await this.#options.mayDiscardLog(source))) return false;
    if (this.#lackingMajority(index, responses) === null) return false;
    this.#mustReopen = true;
    this.#options.logger.warn({ index }, 'discarding damaged log entries that are not needed');
    await this.#options.parts.markLogUnverified();
    if (!this.#isStopped) await this.#log.discardFrom(index);
    return true;
  }
}

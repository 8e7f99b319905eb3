import { createPrng, MqError, silentLogger, type Clock } from '@raftmq/base';
import { MemoryLog } from '../../core/testing/memory-log.js';
import { entryEnd, type Entry } from '../../core/entry.js';
import { type Membership } from '../../core/membership.js';
import { type HardState, type NodeId, type PeerMessage } from '../../core/types.js';
import {
  type DamagedRange,
  type HardStateStore,
  type LogStorage,
  type LogVerificationStore,
  type Proposal,
  type RejectReason,
  type RepairableLog,
  type RoleStatus,
  type SealContext,
  type StateMachine,
  type Transport,
  type TransportReceiver,
} from '../../ports.js';
import { messageSizeBytes } from '../../tcp/codec.js';
import { GroupClock } from '../group-clock.js';
import { RaftDriver } from '../raft-driver.js';
import { type RaftDriverConfig } from '../settings.js';

interface DiskJob {
  readonly done: () => void;
  readonly failed: (error: Error) => void;
}

/** Disk work that finishes when the test says so. */
class HeldDisk {
  readonly #jobs: DiskJob[] = [];
  /** Finish everything at once. */
  open = true;

  job(): Promise<void> {
    if (this.open) return Promise.resolve();
    return new Promise((done, failed) => this.#jobs.push({ done, failed }));
  }

  get waiting(): number {
    return this.#jobs.length;
  }

  finish(count = this.#jobs.length): void {
    for (const job of this.#jobs.splice(0, count)) job.done();
  }

  fail(error: Error): void {
    this.#jobs.shift()!.failed(error);
  }
}

/** A log in memory whose appends become durable when its disk says so. */
class HeldLog implements LogStorage, RepairableLog {
  readonly memory = new MemoryLog();
  readonly disk: HeldDisk;
  /** Refuses appends without effect, as a log does that failed in the background. */
  refuses = false;
  /** A read of this entry fails; 0 for none. */
  damagedIndex = 0;
  /** That entry has lost its header, so it seems to have the term of the next one. */
  isHeaderLost = false;
  damage: readonly DamagedRange[] = [];
  isIncomplete = false;
  /** The first index that was discarded; 0 for none. */
  discardedFrom = 0;
  #damageChanged = (): void => undefined;

  constructor(disk: HeldDisk) {
    this.disk = disk;
  }

  get firstIndex(): number {
    return this.memory.firstIndex;
  }

  get lastIndex(): number {
    return this.memory.lastIndex;
  }

  get endPosition(): number {
    return this.memory.endPosition;
  }

  get lastStoreTimestampMs(): number {
    return this.memory.lastStoreTimestampMs;
  }

  get membership(): Membership | null {
    return this.memory.membership;
  }

  termAt(index: number): number {
    return this.memory.termAt(this.nextKnownIndex(index));
  }

  firstIndexOfTermAt(index: number): number {
    return this.memory.firstIndexOfTermAt(index);
  }

  read(fromIndex: number, throughIndex: number, bytesMax: number): readonly Entry[] {
    const entries = this.memory.read(fromIndex, throughIndex, bytesMax);
    const entry = entries[0]!;
    if (fromIndex > this.damagedIndex) return entries;
    if (fromIndex < this.damagedIndex) return entries.slice(0, this.damagedIndex - fromIndex);
    if (this.damage.length === 0) {
      const place = { fromPosition: entry.position, endPosition: entryEnd(entry) };
      this.damage = [{ fromIndex, throughIndex: fromIndex, ...place }];
      this.#damageChanged();
    }
    throw new MqError('LOG_CORRUPTED', `entry ${fromIndex} is damaged`);
  }

  watchDamage(changed: () => void): void {
    this.#damageChanged = changed;
  }

  nextKnownIndex(index: number): number {
    return this.isHeaderLost && index > 0 && index === this.damagedIndex ? index + 1 : index;
  }

  async verify(fromPosition: number): Promise<number> {
    return fromPosition;
  }

  async repair([entry]: readonly Entry[]): Promise<number> {
    if (!entry!.frame.equals(this.memory.entries[this.damagedIndex - 1]!.frame))
      throw new Error(`entry ${this.damagedIndex} is overwritten by another entry`);
    this.damagedIndex = 0;
    this.damage = [];
    this.#damageChanged();
    return 1;
  }

  async discardFrom(index: number): Promise<void> {
    this.discardedFrom = index;
  }

  append(entries: readonly Entry[]): Promise<void> {
    if (this.refuses) return Promise.reject(new Error('the log failed before'));
    this.memory.append(entries);
    return this.disk.job();
  }

  async compactThrough(): Promise<void> {}

  async close(): Promise<void> {}
}

/** One test proposal: what it wrote, and what it was told. */
export class TestProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  outcome: 'open' | 'committed' | RejectReason = 'open';
  results: readonly unknown[] = [];
  context: SealContext | null = null;

  constructor(sizeBytes = 10, recordCount = 1) {
    this.sizeBytes = sizeBytes;
    this.recordCount = recordCount;
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    this.context = context;
    frame.fill(this.recordCount, at, at + this.sizeBytes);
    return at + this.sizeBytes;
  }

  committed(results: readonly unknown[], from: number): void {
    this.outcome = 'committed';
    this.results = results.slice(from, from + this.recordCount);
  }

  rejected(reason: RejectReason): void {
    this.outcome = reason;
  }
}

/** Results are `<index>/<record>`. */
class TestMachine implements StateMachine {
  appliedIndex = 0;
  runs = 0;
  readonly roles: RoleStatus[] = [];
  readonly entries: Entry[] = [];

  apply(entry: Entry, results: unknown[] | null): void {
    this.appliedIndex = entry.index;
    this.entries.push(entry);
    for (let i = 0; results !== null && i < entry.recordCount; i++)
      results.push(`${entry.index}/${i}`);
  }

  roleChanged(status: RoleStatus): void {
    this.roles.push(status);
  }

  applied(): void {
    this.runs++;
  }
}

/** One driver with everything around it in the test's hands. */
export interface Member {
  readonly driver: RaftDriver;
  readonly log: HeldLog;
  readonly votes: HeldDisk;
  readonly machine: TestMachine;
  readonly sent: PeerMessage[];
  readonly fatals: unknown[];
  /** What the log repair has requested: `unverified` and `reopen`, in order. */
  readonly requests: string[];
  /** Timers that it has set so far. */
  readonly timers: number;
}

/** One direction between two members that carries so many bytes, one message after the other, as one connection does. */
export class NarrowLink {
  bytesPerMs: number;
  /** What was handed over and has not arrived. */
  pendingBytes = 0;
  pendingBytesMax = 0;
  #freeAtMs = 0;

  constructor(bytesPerMs: number) {
    this.bytesPerMs = bytesPerMs;
  }

  carry(sizeBytes: number, clock: Clock, arrived: () => void): void {
    const nowMs = clock.monotonicMs();
    this.#freeAtMs = Math.max(this.#freeAtMs, nowMs) + sizeBytes / this.bytesPerMs;
    this.pendingBytes += sizeBytes;
    this.pendingBytesMax = Math.max(this.pendingBytesMax, this.pendingBytes);
    clock.setTimer(this.#freeAtMs - nowMs, () => {
      this.pendingBytes -= sizeBytes;
      arrived();
    });
  }
}

/** A group of drivers on one fake clock; messages arrive at once unless a node is cut off or its link is narrow. */
export class Group {
  /** What every driver calls before it transfers leadership. */
  beforeTransfer = (): boolean => false;
  archivedAt: 'here' | 'peers' | null = null;
  readonly members: Member[] = [];
  readonly cut = new Set<NodeId>();
  /** By member: what its wall clock is ahead of the right time. */
  readonly wallErrorsMs: number[];
  /** By `from>to`; the others take no time. */
  readonly links = new Map<string, NarrowLink>();
  readonly #receivers = new Map<NodeId, TransportReceiver>();
  readonly #timers: { readonly atMs: number; readonly fire: () => void; cancelled: boolean }[] = [];
  readonly #deferred: (() => void)[] = [];
  readonly #inFlight: PeerMessage[] = [];
  #nowMs = 0;

  readonly clock: Clock = {
    monotonicMs: () => this.#nowMs,
    wallMs: () => 1_000_000 + Math.floor(this.#nowMs),
    setTimer: (delayMs, fire) => {
      const timer = { atMs: this.#nowMs + delayMs, fire, cancelled: false };
      this.#timers.push(timer);
      return () => {
        timer.cancelled = true;
      };
    },
  };

  constructor(
    size: number,
    config: Partial<RaftDriverConfig> = {},
    saved: HardState = { term: 0, votedFor: null },
    /** Last index that the state of each member has seen; the others begin at 0. */
    applied: readonly number[] = [],
    /** The log verification store of each member; members without one never lost power. */
    logVerifications: readonly LogVerificationStore[] = [],
    /** What the wall clock of each member is ahead of the right time at its start. */
    wallErrorsMs: readonly number[] = [],
  ) {
    this.wallErrorsMs = [...wallErrorsMs];
    const voters = Array.from({ length: size }, (_, id) => id);
    for (const id of voters)
      this.members.push(
        this.#member(id, voters, config, saved, applied[id] ?? 0, logVerifications[id] ?? null),
      );
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  leader(): Member {
    const leader = this.members.find((member) => member.driver.role.writable);
    if (leader === undefined) throw new Error('no member leads');
    return leader;
  }

  async start(): Promise<void> {
    for (const member of this.members) await member.driver.start();
  }

  /** Starts all members and lets virtual time pass until one of them takes writes. */
  async startAndElect(): Promise<Member> {
    await this.start();
    await this.until(() => this.members.some((member) => member.driver.role.writable));
    return this.leader();
  }

  /** Finishes the turn of the event loop: deferred work, messages, settled promises. */
  async settle(): Promise<void> {
    for (let round = 0; round < 50; round++) {
      await new Promise<void>((resolve) => setImmediate(resolve));
      const deferred = this.#deferred.splice(0);
      for (const run of deferred) run();
      const messages = this.#inFlight.splice(0);
      for (const message of messages) {
        if (!this.cut.has(message.from) && !this.cut.has(message.to))
          this.#receivers.get(message.to)?.received(message);
      }
      if (deferred.length === 0 && messages.length === 0) return;
    }
  }

  /** Lets `lengthMs` of virtual time pass, timer by timer. */
  async pass(lengthMs: number): Promise<void> {
    const endMs = this.#nowMs + lengthMs;
    for (;;) {
      await this.settle();
      const due = this.#timers
        .filter((timer) => !timer.cancelled && timer.atMs <= endMs)
        .sort((a, b) => a.atMs - b.atMs)[0];
      if (due === undefined) break;
      this.#timers.splice(this.#timers.indexOf(due), 1);
      this.#nowMs = Math.max(this.#nowMs, due.atMs);
      due.fire();
    }
    this.#nowMs = endMs;
    await this.settle();
  }

  /** The connection of `id` to `peer` breaks. */
  lose(id: NodeId, peer: NodeId): void {
    this.#receivers.get(id)!.peerLost(peer);
  }

  /** Moves the clock without running anything: the process was paused. */
  stall(lengthMs: number): void {
    this.#nowMs += lengthMs;
  }

  async until(holds: () => boolean, withinMs = 20_000): Promise<void> {
    const deadlineMs = this.#nowMs + withinMs;
    while (!holds()) {
      if (this.#nowMs >= deadlineMs)
        throw new Error(`the condition did not hold within ${withinMs} ms`);
      await this.pass(20);
    }
  }

  #member(
    id: NodeId,
    voters: readonly NodeId[],
    config: Partial<RaftDriverConfig>,
    saved: HardState,
    applied: number,
    logVerification: LogVerificationStore | null,
  ): Member {
    const log = new HeldLog(new HeldDisk());
    const votes = new HeldDisk();
    const machine = new TestMachine();
    machine.appliedIndex = applied;
    const sent: PeerMessage[] = [];
    const fatals: unknown[] = [];
    const requests: string[] = [];
    const hardState: HardStateStore = { load: async () => saved, save: () => votes.job() };
    const transport: Transport = {
      start: async (receiver) => void this.#receivers.set(id, receiver),
      send: (message) => {
        sent.push(message);
        const link = this.links.get(`${id}>${message.to}`);
        if (link === undefined) {
          this.#inFlight.push(message);
          return;
        }
        link.carry(messageSizeBytes(message), this.clock, () => void this.#inFlight.push(message));
      },
      isConnected: (peer) => !this.cut.has(peer) && !this.cut.has(id),
      stop: async () => void this.#receivers.delete(id),
    };
    let timers = 0;
    const machineClock: Clock = {
      ...this.clock,
      wallMs: () => this.clock.wallMs() + (this.wallErrorsMs[id] ?? 0),
      setTimer: (delayMs, fire) => {
        timers++;
        return this.clock.setTimer(delayMs, fire);
      },
    };
    const clock = new GroupClock(machineClock, silentLogger);
    const driver = new RaftDriver({
      id,
      voters,
      config,
      log,
      hardState,
      ...(logVerification === null ? {} : { logVerification }),
      transport,
      stateMachine: machine,
      clock,
      time: clock,

      random: createPrng(id + 1),
      beforeTransfer: () => this.beforeTransfer(),
      logger: silentLogger,
      onFatal: (error) => fatals.push(error),
      logRepair: {
        log,
        markLogUnverified: async () => void requests.push('unverified'),
        reopen: () => requests.push('reopen'),
        archivedAt: () => this.archivedAt,
      },
      atTurnEnd: (run) => void this.#deferred.push(run),
    });
    return {
      driver,
      log,
      votes,
      machine,
      sent,
      fatals,
      requests,
      get timers() {
        return timers;
      },
    };
  }
}

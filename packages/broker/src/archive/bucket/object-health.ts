/*
 * Records in the catalog which objects are missing or damaged.
 *
 * An object that fails a read or the scrub is a suspect of that replica, which verifies it again and
 * reports it to the leader. Only the leader records damage and clears the record, each after a
 * verification of the whole checksum.
 *
 * Invariants: a request that fails is no evidence. Neither is an absence alone, because a replica with
 * a wrong endpoint sees every object as absent. archive-tier.test.ts checks both.
 */

import { MqError, PeriodicTask, type Logger, type SchedulingClock } from '@raftmq/base';
import {
  isInBucket,
  matchesPart,
  type ArchiveFileInfo,
  type ArchivePart,
  type SuspectMarks,
} from '@raftmq/broker-store';
import { type NodeId, type RaftStatus } from '@raftmq/raft';
import { type Command } from '../../state/commands/index.js';
import { type ArchiveTable } from '../../state/tables/archive-table.js';
import { markerOf, ObjectMissing, objectOf, pathOf, type StoredObject } from './bucket-calls.js';
import { type RemoteArchive } from './remote-archive.js';

const LIMITS = {
  /** The pause after a check that changed nothing. */
  retryMs: 2_000,
  /** The pause is longer after a download, so that repeated checks stay below this rate. */
  retryBytesPerMs: 262,
  chunkBytes: 2 * 1024 ** 2,
};

/** `damaged` includes a truncated object. `unknown` means that a request failed. */
export type ObjectState = 'intact' | 'damaged' | 'missing' | 'unknown';

/** Asks another replica to verify an object. */
export interface ObjectCheck {
  readonly name: string;
  readonly location: string;
  readonly part: ArchivePart;
  /**
   * `report` is for the leader, which responds with `damaged` or `missing` only when that is recorded.
   * `lookup` reads only the catalog, and counts an obsolete object as `missing`.
   */
  readonly purpose: 'verify' | 'report' | 'lookup';
}

export interface ObjectHealthOptions {
  readonly remote: RemoteArchive;
  readonly marks: SuspectMarks;
  readonly table: () => ArchiveTable;
  readonly status: () => Pick<
    RaftStatus,
    'id' | 'leaderId' | 'writable' | 'members' | 'peersConnected'
  >;
  /** Resolves when the command has taken effect. */
  readonly propose: (command: Command) => Promise<unknown>;
  /** Calls {@link ObjectHealth.serve}; `unknown` if the replica does not respond. */
  readonly ask: (nodeId: NodeId, check: ObjectCheck) => Promise<ObjectState>;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  readonly limits?: Partial<typeof LIMITS>;
}

/** Runs on every replica. */
export class ObjectHealth {
  readonly #options: ObjectHealthOptions;
  readonly #limits: typeof LIMITS;
  /** By path, the least recently checked first. At most two for each listed file. */
  readonly #suspects = new Map<string, StoredObject>();
  /** Former suspects whose record this replica has yet to apply. After `untilMs`, they are suspects again. */
  readonly #reported = new Map<string, StoredObject & { readonly untilMs: number }>();
  #doubt: { readonly path: string; readonly reason: string } | null = null;
  /** The recorded files that the leader has yet to check in this round. */
  #round: Iterator<ArchiveFileInfo, undefined> | null = null;
  #nextRoundStepMs = -Infinity;
  /** The pause after the last pass; null while there is nothing to do. */
  #nextPauseMs: number | null = 0;
  readonly #passes: PeriodicTask;

  constructor(options: ObjectHealthOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    options.remote.onMissing.add(this.suspect);
    this.#passes = new PeriodicTask({
      clock: options.clock,
      intervalMs: () => this.#nextPauseMs ?? this.#limits.retryMs,
      run: async () => (this.#nextPauseMs = await this.#pass()),
    });
  }

  /** The paths of the objects that are recorded as damaged, and of this replica's suspects. */
  get damaged(): string[] {
    const recorded = [...this.#options.table().damaged.values()].flatMap((file) =>
      file.damagedObjects!.map((part) => objectOf(file.location, part)),
    );
    return recorded.concat(this.#unrecorded().map(pathOf));
  }

  /** The files whose data objects are suspects of this replica, and not recorded as damaged. */
  readonly suspectedFiles = (): ArchiveFileInfo[] =>
    this.#unrecorded().flatMap(({ file, part }) => (part === 'data' ? [file] : []));

  /** Why this replica may have a wrong endpoint, or null. */
  get doubt(): string | null {
    return this.#doubt !== null && this.#isOpen(this.#doubt.path) ? this.#doubt.reason : null;
  }

  /** Whether the object is neither recorded as damaged nor a suspect. */
  isTrusted(file: ArchiveFileInfo, part: ArchivePart): boolean {
    return isInBucket(file, part) && !this.#isKnown(objectOf(file.location, part));
  }

  start(): void {
    this.#followMarks();
    this.#passes.start(0);
  }

  close(): void {
    this.#passes.stop();
  }

  /** Call it when an object was absent, or had a wrong checksum. */
  readonly suspect = (file: ArchiveFileInfo, part: ArchivePart): void => {
    const path = objectOf(file.location, part);
    if (this.#isKnown(path) || !this.#isUnrecorded({ file, part })) return;
    this.#options.logger.error({ path }, 'an object of the archive is missing or damaged in S3');
    this.#suspects.set(path, { file, part });
    if (part === 'data') this.#options.marks.markSuspect(file.name, true);
    if (this.#nextPauseMs === null) this.#passes.wake();
  };

  /** Downloads the data object now, and tells whether it can replace a local copy. Never rejects. */
  readonly verifyData = async (file: ArchiveFileInfo): Promise<boolean> => {
    const { remote, table, status, ask } = this.#options;
    const object = { file, part: 'data' } as const;
    if (!this.isTrusted(file, 'data') || remote.hasFailed(object)) return false;
    if (!status().writable && !(await this.#isCurrent(object))) return false;
    const state = await this.#verify(object);
    const { id, leaderId } = status();
    // Before a snapshot install, only the catalog of the leader lists the object.
    const isListed = table().file(file.name)?.location === file.location;
    if (isBad(state) && !isListed && leaderId !== null && leaderId !== id)
      await ask(leaderId, checkOf(object, 'report'));
    return state === 'intact';
  };

  /** Responds to another replica. Never rejects. */
  async serve({ name, location, part, purpose }: ObjectCheck): Promise<ObjectState> {
    const table = this.#options.table();
    const file = table.file(name);
    if (purpose === 'lookup') {
      if (table.bucket.obsolete.has(location)) return 'missing';
      return file?.location === location && !isInBucket(file, part) ? 'damaged' : 'intact';
    }
    if (location === '' || file?.location !== location) return 'unknown';
    if (purpose === 'verify') return this.#verify({ file, part });
    return isInBucket(file, part) ? this.#decide({ file, part }) : 'damaged';
  }

  /**
   * Call it before the messages of files are given up. A record can be old, so every member verifies
   * each data object again.
   * @throws MqError PRECONDITION_FAILED unless all find the same damage
   */
  async confirmLoss(files: readonly ArchiveFileInfo[]): Promise<void> {
    const { id: ownId, members } = this.#options.status();
    const others = members.map(({ id }) => id).filter((id) => id !== ownId);
    for (const file of files.filter(({ location }) => location !== '')) {
      const object = { file, part: 'data' } as const;
      const states = await Promise.all([this.#verify(object), ...this.#askAll(others, object)]);
      const found = [ownId, ...others].map((id, i) => `${states[i]} at replica ${id}`).join(', ');
      const isAgreed = isBad(states[0]) && states.every((state) => state === states[0]);
      const reason = isAgreed
        ? await this.#doubtAbout(object, others, states)
        : `${pathOf(object)} is ${found}. Check the S3 server, and the endpoint of each replica`;
      if (reason !== null)
        throw new MqError('PRECONDITION_FAILED', `no message is given up: ${reason}`);
    }
  }

  /** Makes suspects of the marks from before a restart, and deletes those that the catalog records. */
  #followMarks(): void {
    const { marks, table } = this.#options;
    for (const name of marks.suspects) {
      const file = table().file(name);
      if (file?.damagedObjects?.includes('data') === true) marks.markSuspect(name, false);
      else if (file !== undefined) this.suspect(file, 'data');
    }
  }

  #unrecorded(): StoredObject[] {
    const own = [...this.#suspects.values(), ...this.#reported.values()];
    return own.filter((object) => this.#isUnrecorded(object));
  }

  #isKnown(path: string): boolean {
    return this.#suspects.has(path) || this.#reported.has(path);
  }

  #isUnrecorded({ file, part }: StoredObject): boolean {
    const listed = this.#options.table().file(file.name);
    return listed?.location === file.location && isInBucket(listed, part);
  }

  /** Whether a suspect is still listed, and not recorded. */
  #isOpen(path: string): boolean {
    const object = this.#suspects.get(path);
    return object !== undefined && this.#isUnrecorded(object);
  }

  /** @returns the pause in milliseconds; null if a new suspect may end it */
  async #pass(): Promise<number | null> {
    const { clock, status } = this.#options;
    this.#followMarks();
    for (const [path, object] of this.#reported) {
      const isOpen = this.#isUnrecorded(object);
      if (isOpen && clock.monotonicMs() < object.untilMs) continue;
      this.#reported.delete(path);
      if (isOpen) this.#suspects.set(path, object);
    }
    const isDue = status().writable && clock.monotonicMs() >= this.#nextRoundStepMs;
    if (isDue && (await this.#checkNextRecorded()) && this.#suspects.size === 0) return 0;
    for (const [path, object] of this.#suspects) {
      const pauseMs = this.#isOpen(path) ? await this.#report(object) : 0;
      const isOpen = pauseMs > 0 && this.#isOpen(path);
      this.#suspects.delete(path);
      if (isOpen) this.#suspects.set(path, object);
      return isOpen ? pauseMs : 0;
    }
    return null;
  }

  /** Notices objects that were put back. @returns whether it cleared a record */
  async #checkNextRecorded(): Promise<boolean> {
    const { table, clock } = this.#options;
    const file = this.#round?.next().value ?? (this.#round = table().damaged.values()).next().value;
    let pauseMs = 0;
    for (const part of file?.damagedObjects ?? []) {
      const object = { file: file!, part };
      const state = await this.#decide(object);
      if (state !== 'intact') pauseMs += this.#pauseMs(object, state !== 'missing');
    }
    this.#nextRoundStepMs = clock.monotonicMs() + pauseMs;
    return file !== undefined && pauseMs === 0;
  }

  /** @returns the pause before the next report; 0 if the suspect is recorded, or was intact */
  async #report(object: StoredObject): Promise<number> {
    const { status, ask, clock, marks } = this.#options;
    const own = await this.#verify(object);
    if (object.part === 'data') marks.markSuspect(object.file.name, own !== 'intact');
    if (own === 'intact') return 0;
    const { leaderId, writable, id } = status();
    let state: ObjectState = 'unknown';
    if (own !== 'unknown' && writable) state = await this.#decide(object, own);
    else if (own !== 'unknown' && leaderId !== null && leaderId !== id) {
      state = await ask(leaderId, checkOf(object, 'report'));
      if (state === 'intact')
        this.#doubt = { path: pathOf(object), reason: intactAt(leaderId, object) };
    }
    const pauseMs = this.#pauseMs(object, own === 'damaged' || state === 'intact');
    if (!isBad(state)) return pauseMs;
    this.#reported.set(pathOf(object), { ...object, untilMs: clock.monotonicMs() + pauseMs });
    return 0;
  }

  #pauseMs({ file, part }: StoredObject, wasDownloaded: boolean): number {
    const { retryMs, retryBytesPerMs } = this.#limits;
    return retryMs + (wasDownloaded ? Math.floor(file[part].sizeBytes / retryBytesPerMs) : 0);
  }

  /** At the leader: makes the record match the object. @returns the state that the record shows */
  async #decide(object: StoredObject, verified?: ObjectState): Promise<ObjectState> {
    const { status, table, propose, logger } = this.#options;
    const path = pathOf(object);
    const listed = table().file(object.file.name);
    const wasRecorded = !this.#isUnrecorded(object);
    let state = verified ?? (await this.#verify(object));
    if (state === 'missing') {
      const others = status().peersConnected;
      const states = [state, ...(await Promise.all(this.#askAll(others, object)))];
      const reason = await this.#doubtAbout(object, others, states);
      if (reason !== null) {
        this.#doubt = { path, reason };
        state = states.includes('intact') ? 'intact' : 'unknown';
      }
    }
    if (state === 'unknown' || isBad(state) === wasRecorded) return state;
    const { name, location, part } = checkOf(object, 'report');
    // A verification must not clear a record that is newer than its start.
    const isStale = wasRecorded && table().file(name) !== listed;
    if (!this.#passes.isStarted || !status().writable || isStale) return 'unknown';
    try {
      await propose({ kind: 'mark-object', name, location, part, isDamaged: isBad(state) });
    } catch {
      return 'unknown';
    }
    logger.warn({ path, state }, 'the health of an object in S3 is recorded');
    return state;
  }

  /**
   * An absence needs a second replica that does not find the object either, or another object that
   * shows that this is the right bucket.
   * @param states that of this replica, then those of `others`
   * @returns why this replica's result may be wrong, or null
   */
  async #doubtAbout(
    object: StoredObject,
    others: readonly NodeId[],
    [own, ...states]: readonly ObjectState[],
  ): Promise<string | null> {
    if (states.includes('intact')) return intactAt(others[states.indexOf('intact')]!, object);
    if (own !== 'missing' || states.some(isBad)) return null;
    if (await this.#options.remote.findsOtherObject(object)) return null;
    return `neither ${pathOf(object)} nor other objects of the archive are found. Check the endpoint; if it is right and the objects are gone, confirm that by uploading any file that is not empty as ${markerOf(object.file.location)}`;
  }

  /**
   * Whether the leader, or without one a majority, knows nothing against the object. The catalog of
   * a follower can be so old that the leader has replaced the object, and is about to delete it.
   */
  async #isCurrent(object: StoredObject): Promise<boolean> {
    const { id: ownId, leaderId, members } = this.#options.status();
    const voters =
      leaderId === null ? members.filter(({ voter }) => voter).map(({ id }) => id) : [leaderId];
    const others = voters.filter((id) => id !== ownId);
    const states = await Promise.all(this.#askAll(others, object, 'lookup'));
    if (voters.includes(ownId)) states.push('intact');
    return (
      !states.some(isBad) && 2 * states.filter((one) => one === 'intact').length > voters.length
    );
  }

  #askAll(
    nodeIds: readonly NodeId[],
    object: StoredObject,
    purpose: ObjectCheck['purpose'] = 'verify',
  ): Promise<ObjectState>[] {
    return nodeIds.map((id) => this.#options.ask(id, checkOf(object, purpose)));
  }

  /** Compares the whole object with the checksum in the catalog. */
  async #verify({ file, part }: StoredObject): Promise<ObjectState> {
    const { remote } = this.#options;
    const read = (at: number, sizeBytes: number): Promise<Buffer> =>
      remote.read(file, part, at, sizeBytes);
    try {
      if (await matchesPart(file[part], read, this.#limits.chunkBytes)) return 'intact';
    } catch (error) {
      if (!(error instanceof ObjectMissing)) return 'unknown';
      return read(0, 1).then(
        () => 'damaged',
        (cause: unknown) => (cause instanceof ObjectMissing ? 'missing' : 'unknown'),
      );
    }
    this.suspect(file, part);
    return 'damaged';
  }
}

function isBad(state: ObjectState): boolean {
  return state === 'damaged' || state === 'missing';
}

function checkOf({ file, part }: StoredObject, purpose: ObjectCheck['purpose']): ObjectCheck {
  return { name: file.name, location: file.location, part, purpose };
}

function intactAt(nodeId: NodeId, object: StoredObject): string {
  return `this replica finds no intact ${pathOf(object)}, but replica ${nodeId} does. Compare their endpoints`;
}

import { assert, errorText, isMqError, MqError, Slicer } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type ArchiveInputError,
  type ArchiveJob,
  type LiveTopic,
  type PositionRange,
} from '@raftmq/broker-store';
import { type Command } from '../../state/commands/index.js';
import { notLeading } from '../../leader/common/leadership.js';
import { NextOffsets, RecordsProposer } from '../../leader/common/proposals.js';
import { archiverLimits, type ArchiverOptions } from './options.js';
import { checkOutput, logRangeOf, withDroppedMessages } from './output-check.js';

/** A file to write, and the listed files that it replaces. */
export interface JobPlan extends Pick<
  ArchiveJob,
  'fromPosition' | 'endPosition' | 'files' | 'combine'
> {
  readonly kind: 'archive' | 'rewrite' | 'merge' | 'regenerate' | 'salvage';
  readonly replaces: readonly ArchiveFileInfo[];
}

const VERIFY_BYTES = 256 * 1024;

/** The term of the leader that wrote a file; 0 for a file that no job wrote. */
function writerTermOf(name: string): number {
  return Number(/^\d+-(\d+)-/.exec(name)?.[1] ?? 0);
}

/** Whether a job wrote one file after another. A file that no job wrote counts as the oldest. */
export function isWrittenAfter(name: string, other: string): boolean {
  const sequenceOf = (one: string): number => Number(/-(\d+)$/.exec(one)?.[1] ?? 0);
  return (writerTermOf(name) - writerTermOf(other) || sequenceOf(name) - sequenceOf(other)) > 0;
}

/** Carries out the changes of the catalog, one at a time. Each belongs to one Raft term. */
export class Jobs {
  readonly #options: ArchiverOptions;
  readonly #leads: (term: number) => boolean;
  readonly #proposer: RecordsProposer;
  readonly #inUse = new Set<string>();
  /** A failed proposal, which may be in the log at or before `index`. */
  #undecided: {
    readonly name: string | undefined;
    readonly term: number;
    readonly index: number;
  } | null = null;
  #sequence = 0;

  constructor(options: ArchiverOptions, leads: (term: number) => boolean) {
    const { tables } = options.state;
    this.#options = options;
    this.#leads = leads;
    this.#proposer = new RecordsProposer(options.proposer, new NextOffsets(tables), tables);
  }

  /** Whether a proposal that has failed may still take effect. */
  get isUndecided(): boolean {
    if (this.#undecided === null) return false;
    const { state, log } = this.#options;
    const { index, term } = this.#undecided;
    return state.appliedIndex < index && log.termAt(state.appliedIndex) <= term;
  }

  isInUse(name: string): boolean {
    return this.#inUse.has(name) || (this.#undecided?.name === name && this.isUndecided);
  }

  /** Lists a file that was never written, so that it is regenerated or reported as lost. */
  listMissing(term: number, file: ArchiveFileInfo): Promise<void> {
    return this.#replace(term, [], file, 0);
  }

  drop(term: number, files: readonly ArchiveFileInfo[], dropBefore: number): Promise<void> {
    return this.#replace(term, files, null, dropBefore);
  }

  /**
   * Writes, checks and proposes a file.
   * @param topics read after the last entry of the range was applied
   */
  async run(term: number, plan: JobPlan, topics: ArchiveJob['topics']): Promise<ArchiveFileInfo> {
    assert(this.#inUse.size === 0, 'one job runs at a time');
    for (const { name } of plan.files) this.#inUse.add(name);
    try {
      await this.#saveCheckpoint(term);
      let job = this.#jobOf(term, plan, topics);
      // No check of the output would notice such messages.
      if (plan.combine !== undefined)
        job = {
          ...job,
          topics: (await withDroppedMessages(this.#options, job).catch(() => null)) ?? topics,
        };
      const output = await this.#write(job).catch(async (error: unknown) => {
        const corrected = await this.#inspectInputs(term, job, error);
        if (corrected === null) throw error;
        return this.#write(this.#jobOf(term, plan, corrected));
      });
      const { tier } = this.#options;
      const propose = (add: ArchiveFileInfo): Promise<void> =>
        this.#replace(term, plan.replaces, add, 0);
      // An operator must be able to give up a bucket that is gone.
      if (tier === undefined || plan.kind === 'salvage') await propose(output);
      else await tier.replace(plan.replaces, output, propose);
      return output;
    } finally {
      this.#inUse.clear();
    }
  }

  /** See `Archiver.copyLog`. */
  async copyLog(range: PositionRange): Promise<ArchiveFileInfo> {
    const { state, log, archive, runJob } = this.#options;
    const topics = new Map<string, LiveTopic>();
    for (const [name, { epoch, config, queues }] of state.tables.topics) {
      const startOffsets = Array.from(queues, (queue) => queue?.startOffset ?? 0);
      const isLite = config.type === 'LITE';
      topics.set(name, { epoch, isLite, startOffsets, commandsFromPosition: 0 });
    }
    const plan = { ...range, kind: 'regenerate', files: [], replaces: [] } as const;
    const job = this.#describe(state.role.term, plan, topics);
    try {
      const output = await runJob(job);
      await archive.add(output);
      return output;
    } catch (error) {
      await archive.remove(job.name).catch(() => undefined);
      // The next attempt leaves out the damage that this finds.
      for (let at = range.fromPosition; at < range.endPosition;)
        at = await log.verify(at, VERIFY_BYTES);
      throw error;
    }
  }

  /** A job may depend only on entries that a power loss cannot take back. */
  async #saveCheckpoint(term: number): Promise<void> {
    const { checkpoints, state } = this.#options;
    const { appliedIndex } = state;
    // A checkpoint in progress can use up the request for a sync.
    for (let attempts = 0; checkpoints.savedIndex < appliedIndex; attempts++) {
      if (!this.#leads(term)) throw notLeading();
      if (attempts === 3)
        throw new MqError('PRECONDITION_FAILED', 'this replica writes no checkpoints');
      await checkpoints.saveDurably();
    }
  }

  #jobOf(term: number, plan: JobPlan, topics: ArchiveJob['topics']): ArchiveJob {
    if (!this.#leads(term)) throw notLeading();
    return this.#describe(term, plan, topics);
  }

  #describe(term: number, plan: JobPlan, topics: ArchiveJob['topics']): ArchiveJob {
    const { log, archive, clock } = this.#options;
    const { fromPosition, endPosition, files } = plan;
    const { maxTableBytes, bufferBytes } = { ...archiverLimits, ...this.#options.limits };
    // The time separates the files of a restored cluster, which repeats terms.
    const unique = [term, Math.floor(clock.wallMs()).toString(36), ++this.#sequence].join('-');
    const name = `${String(fromPosition).padStart(16, '0')}-${unique}`;
    const segments = log.segmentsIn(logRangeOf(plan).fromPosition, endPosition);
    return {
      name,
      directory: archive.directory,
      fromPosition,
      endPosition,
      files,
      segments,
      topics,
      combine: plan.combine,
      maxTableBytes: plan.kind === 'archive' ? maxTableBytes : undefined,
      bufferBytes,
    };
  }

  async #write(job: ArchiveJob): Promise<ArchiveFileInfo> {
    const { archive, runJob, clock } = this.#options;
    this.#inUse.add(job.name);
    try {
      const output = await archive.repair.postponeDuring(job.files, () => runJob(job));
      const { endPosition } = job.maxTableBytes === undefined ? job : output;
      await archive.add(output);
      await new Slicer(clock).run(checkOutput(this.#options, { ...job, endPosition }, output));
      return output;
    } catch (error) {
      await archive.remove(job.name).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Looks for the cause of a failure in the inputs. Damage that is known gets repaired.
   * @returns the topics for another attempt, if one can succeed at once
   */
  async #inspectInputs(
    term: number,
    job: ArchiveJob,
    error: unknown,
  ): Promise<ArchiveJob['topics'] | null> {
    const { log, archive } = this.#options;
    const { code, input } = error as { code?: string; input?: ArchiveInputError['input'] };
    if (input !== undefined && 'name' in input)
      archive.markDamaged(input.name, input.part, errorText(error));
    if (code === 'ENOSPC' || !this.#leads(term)) return null;
    for (const { start } of job.segments) await log.restoreFiles(start);
    for (let at = logRangeOf(job).fromPosition; at < job.endPosition && this.#leads(term);)
      at = await log.verify(at, VERIFY_BYTES);
    return this.#leads(term) ? withDroppedMessages(this.#options, job) : null;
  }

  async #replace(
    term: number,
    files: readonly ArchiveFileInfo[],
    add: ArchiveFileInfo | null,
    dropBefore: number,
  ): Promise<void> {
    const remove = files.map(({ name }) => name);
    try {
      await this.#propose(term, [{ kind: 'replace-files', term, remove, add, dropBefore }]);
    } catch (error) {
      this.#undecided = { name: add?.name, term, index: this.#options.log.lastIndex };
      throw error;
    }
  }

  async #propose(term: number, commands: readonly Command[]): Promise<void> {
    if (!this.#leads(term)) throw notLeading();
    if (commands.length === 0) return;
    const error = (await this.#proposer.propose(commands.map((command) => ({ command })))).find(
      isMqError,
    );
    if (error !== undefined) throw error;
  }
}

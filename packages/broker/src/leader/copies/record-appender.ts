/*
 * Exact copies of stored messages, for the mirror, restores and migrations
 * (docs/internals/adr/0029-exact-copies.md). This file appends them; record-reader.ts reads them.
 *
 * Invariants: the copies and the advance of their progress record are one log entry, and a progress
 * record has at most one undecided proposal. An append that names an old version of its progress
 * stores nothing, so a tool can repeat it at any time and at any leader.
 *
 * Callers: api/admin/records.ts.
 */

import { type adminProto } from '@raftmq/rpc';
import { assert, MqError, readInt64, Slicer, type ShareUser } from '@raftmq/base';
import {
  checkStoredMessage,
  COPY_PROGRESS_ID_MAX,
  copyStoredMessage,
  stampStoredMessage,
  storedLiteTopic,
  storedOriginField,
  storedSysFlag,
  sysFlag,
  largeMessageLimits,
} from '@raftmq/protocol';
import { type SealContext } from '@raftmq/raft';
import { COMMAND_HEADER_SIZE_BYTES } from '../../state/commands/index.js';
import { copyProgressName, type CopyProgressRow } from '../../state/tables/copy-progress-row.js';
import { type TopicRow } from '../../state/tables/tables.js';
import {
  OpenProposals,
  RecordsProposal,
  type NextOffsets,
  type ProposedRecord,
  type Proposer,
} from '../common/proposals.js';
import { requireSlave } from '../common/slave-confirmation.js';
import { type Placement } from '../placement/placement.js';
import { type QueueSelector } from '../send/queue-selector.js';
import { skipRecord } from '../timers/timer-proposals.js';
import { type TimerService } from '../timers/timer-service.js';
import { requireGeneration, topicChanged } from './record-reader.js';
import { type LiteShares } from '../lite/lite-shares.js';
import { type LeaderContext } from '../common/context.js';

const COPIES_MAX = 4_096;
const SIZE_BYTES_MAX = 8 * 1024 * 1024;
const TEXT_BYTES_MAX = { name: 255, key: 2_048, note: 255 } as const;

export interface RecordAppenderOptions extends Omit<LeaderContext, 'proposer'> {
  readonly proposer: Proposer;
  readonly offsets: NextOffsets;
  readonly placement: Pick<Placement, 'refusal' | 'brokerGroupState'>;
  readonly queueSelector: Pick<QueueSelector, 'liteQueue'>;
  readonly timers: Pick<TimerService, 'checkCapacity' | 'shares'>;
  readonly liteShares: LiteShares;
}

export interface AppendRequest extends adminProto.AppendRecordsRequest {
  /** The user for whose shares delayed messages and lite topics count. */
  readonly user?: ShareUser;
}

/** Appends copies of stored messages to a topic, whatever its type and permission. */
export class RecordAppender {
  readonly #options: RecordAppenderOptions;
  /** By topic, copy and source. */
  readonly #open: OpenProposals<string, unknown>;

  constructor(options: RecordAppenderOptions) {
    this.#options = options;
    this.#open = new OpenProposals(options.state);
  }

  /**
   * @returns the progress after the append
   * @throws MqError PRECONDITION_FAILED if the progress or the topic is not as the request expects;
   *   BAD_REQUEST for an invalid request; or the error of the proposal
   */
  async append(request: AppendRequest): Promise<CopyProgressRow> {
    checkRequest(request);
    const { copies } = request;
    const check = (copy: adminProto.RecordCopy): void => checkCopy(copy, request.queues);
    await new Slicer(this.#options.clock).each(copies, check);
    const progress = this.#expectedProgress(request);
    if (progress !== undefined || copies.length === 0)
      return this.#propose(request, progress?.id ?? 0);
    // Copies name the id of their progress record, which is assigned when that is created.
    const created = await this.#propose({ ...request, nextOffset: 0, note: '', copies: [] }, 0);
    const next = { ...request, version: 1 };
    this.#expectedProgress(next);
    return this.#propose(next, created.id);
  }

  /**
   * Waits until the slave of a synchronous master has everything that was copied. An append that the
   * slave did not confirm has still advanced its progress.
   * @throws MqError PRECONDITION_FAILED; with a timeout, the broker group would count as down
   */
  confirm(): Promise<void> {
    return requireSlave(this.#options.proposer, 'copy', 'PRECONDITION_FAILED');
  }

  #expectedProgress(request: AppendRequest): CopyProgressRow | undefined {
    const { leadership, tables } = this.#options;
    leadership.requireLeader();
    const { copies } = requireGeneration(tables, request);
    const progress = copies.get(copyProgressName(request.name, request.key));
    const version = progress?.version ?? 0;
    if (version !== request.version || this.#open.get(openKey(request)) !== undefined)
      throw new MqError(
        'PRECONDITION_FAILED',
        `another append advanced copy ${request.name} in topic ${request.topic} past version ${request.version}; read the progress again`,
      );
    if (progress === undefined && copies.size + this.#open.size >= COPY_PROGRESS_ID_MAX)
      throw new MqError(
        'BAD_REQUEST',
        `topic ${request.topic} has ${copies.size} progress records of copies; the limit is ${COPY_PROGRESS_ID_MAX}; copy into another topic`,
      );
    return progress;
  }

  async #propose(request: AppendRequest, progressId: number): Promise<CopyProgressRow> {
    const { tables, proposer, offsets, timers, liteShares, storeHost, clock } = this.#options;
    const { topic, name, key: source, nextOffset, note, copies, queues, user = null } = request;
    const rewrite = ({ record, sourceOffset: offset }: adminProto.RecordCopy): Buffer =>
      copyStoredMessage(record, { topic, storeHost: storeHost(), origin: { progressId, offset } });
    const rewritten = await new Slicer(clock).map(copies, rewrite);
    this.#expectedProgress(request);
    const row = tables.topics.get(topic)!;
    if (row.config.queues !== queues) throw topicChanged(topic);
    const count = copies.filter(({ dueMs }) => dueMs === 0).length;
    if (copies.length > 0) this.#admit(row, request, copies.length - count);
    const records = copies.map((copy, i) => this.#recordOf(row, copy, rewritten[i]!));
    const timed = records.flatMap((one) =>
      'command' in one && one.command.kind === 'put-timer' ? one.command : [],
    );
    const kind = 'advance-copy';
    records.push({ command: { kind, topic, name, source, nextOffset, count, note } });
    const propose = (): Promise<readonly unknown[]> =>
      new Promise<readonly unknown[]>((resolve, reject) => {
        const isValid = (): boolean => offsets.isUnchanged(row, queues);
        proposer.propose(new GuardedProposal(isValid, records, offsets, resolve, reject));
      });
    const lite =
      row.config.type === 'LITE' ? copies.map(({ record }) => storedLiteTopic(record) ?? '') : [];
    const outcome = liteShares.admit(user, topic, lite, 0, () =>
      timers.shares.charge(user, timed, propose),
    );
    this.#open.add([[openKey(request), outcome]], outcome);
    const progress = (await outcome).at(-1) as CopyProgressRow | null;
    if (progress === null) throw topicChanged(topic);
    assert(progress.version > request.version, 'an applied append cannot be repeated');
    await requireSlave(proposer, 'copy');
    return progress;
  }

  #admit(
    { config }: TopicRow,
    { messageGroups, user = null }: AppendRequest,
    timerCount: number,
  ): void {
    const { placement, timers } = this.#options;
    timers.checkCapacity(timerCount, user);
    if (placement.brokerGroupState() !== 'active')
      throw new MqError(
        'PRECONDITION_FAILED',
        'this broker group is being decommissioned and accepts no copies; copy to another one',
      );
    if (messageGroups.length === 0) return;
    const messages = messageGroups.map((messageGroup) => ({ messageGroup }));
    const refusal = placement.refusal(config, messages);
    if (refusal !== null) throw new MqError('PRECONDITION_FAILED', refusal.message);
  }

  #recordOf({ config }: TopicRow, source: adminProto.RecordCopy, copy: Buffer): ProposedRecord {
    const { queueSelector, clock, tables } = this.#options;
    if (source.dueMs > 0) {
      const nowMs = Math.max(clock.wallMs(), tables.appliedAtMs);
      stampStoredMessage(copy, nowMs, 0);
      const dueMs = Math.max(source.dueMs - tables.clock.corrections.offsetMs, nowMs + 1);
      return { command: { kind: 'put-timer', dueMs, record: copy } };
    }
    return {
      copy,
      queueId:
        config.type === 'LITE' ? queueSelector.liteQueue(config, liteOf(copy)) : source.queueId,
      transactionFlag: storedSysFlag(copy) & sysFlag.TRANSACTION_MASK,
      preparedTransactionOffset: readInt64(storedOriginField(copy), 0),
    };
  }
}

/** Writes no-op records instead of its own if it is no longer valid when its entry is sealed. */
class GuardedProposal extends RecordsProposal {
  readonly #isValid: () => boolean;

  constructor(isValid: () => boolean, ...proposal: ConstructorParameters<typeof RecordsProposal>) {
    super(...proposal);
    this.#isValid = isValid;
  }

  override write(frame: Buffer, at: number, context: SealContext): number {
    if (this.#isValid()) return super.write(frame, at, context);
    const end = at + this.sizeBytes;
    for (let left = this.recordCount; left > 1; left--)
      at = skipRecord(frame, at, COMMAND_HEADER_SIZE_BYTES);
    return skipRecord(frame, at, end - at);
  }
}

function openKey({ topic, name, key }: AppendRequest): string {
  return `${topic}/${copyProgressName(name, key)}`;
}

function liteOf(record: Buffer): string {
  return storedLiteTopic(record) ?? invalid('a message for a LITE topic has no lite topic');
}

function checkRequest(request: AppendRequest): void {
  const { copies, nextOffset } = request;
  for (const field of ['name', 'key', 'note'] as const)
    if (Buffer.byteLength(request[field]) > TEXT_BYTES_MAX[field])
      invalid(`the ${field} of the copy exceeds ${TEXT_BYTES_MAX[field]} bytes`);
  if (!isCount(nextOffset)) invalid(`the next offset is ${nextOffset}`);
  const sizeBytes = copies.reduce((total, { record }) => total + record.length, 0);
  if (copies.length > COPIES_MAX || (copies.length > 1 && sizeBytes > SIZE_BYTES_MAX))
    invalid(
      `${copies.length} records of ${sizeBytes} bytes exceed the limit of ${COPIES_MAX} records and ${SIZE_BYTES_MAX} bytes`,
    );
}

function checkCopy(
  { record, queueId, sourceOffset, dueMs }: adminProto.RecordCopy,
  queues: number,
): void {
  if (!isCount(sourceOffset) || !isCount(dueMs))
    invalid(`a record has the source offset ${sourceOffset} and the delivery time ${dueMs}`);
  if (queueId < 0 || queueId >= queues) invalid(`the topic has no writable queue ${queueId}`);
  if (record.length > largeMessageLimits.recordBytesMax)
    invalid(
      `the record at source offset ${sourceOffset} has ${record.length} bytes; the limit is ${largeMessageLimits.recordBytesMax}`,
    );
  checkStoredMessage(record);
}

function isCount(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

function invalid(what: string): never {
  throw new MqError('BAD_REQUEST', `cannot append the records: ${what}`);
}

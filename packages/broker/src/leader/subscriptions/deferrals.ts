import { assert, isMqError, type GroupMs } from '@raftmq/base';
import {
  deadLetterReason,
  deadLetterTopic,
  retryTopic,
  storedReconsumeTimes,
  storedTopic,
} from '@raftmq/protocol';
import { type GroupQueue } from '../../messaging.js';
import { proposedCopy, type FailedCopies } from '../dead-letters/failed-copies.js';
import { groupGone, groupTopicCreation } from '../metadata/group-behavior.js';
import { type LeaderContext } from '../common/context.js';

export interface DeferralOptions extends LeaderContext {
  readonly copies: FailedCopies;
  /** See `GroupOffsets`. */
  readonly groupOffsets: {
    open(group: string, topic: string): Promise<void>;
    update(queue: GroupQueue, offset: number): Promise<number>;
  };
  /** Whether the broker group refuses sends for lack of disk space. */
  readonly isDiskFull: () => boolean;
  /** Ends the group's long polls. They do not wait for the retry topic while it is empty. */
  readonly endPolls: (group: string) => void;
}

/** A message that a reader passes, although another member selects it. */
export interface PassedMessage {
  readonly record: Buffer;
  /** Since when it waits, in Unix milliseconds; `expired` makes it a dead letter. */
  readonly sinceMs: GroupMs | 'expired';
  /** Its deliveries under a lease. */
  readonly attempts: number;
}

/** The size limit per proposal. The first message may exceed it. */
const PROPOSAL_BYTES_MAX = 1024 * 1024;

/**
 * Copies messages to the group's retry topic. A message that has expired, has used up its attempts,
 * or finds `maxOpenMessages` waiting there, becomes a dead letter.
 * @throws MqError if a copy may not have been stored
 */
export async function storeCopies(
  options: DeferralOptions,
  group: string,
  groupEpoch: number,
  messages: readonly PassedMessage[],
): Promise<void> {
  const { tables, copies, settings, probe, groupOffsets, endPolls } = options;
  const topic = retryTopic(group);
  const committedOffset = (): number =>
    tables.delivery(group, topic, 0)?.state.committedOffset ?? 0;
  const endOffset = tables.topics.get(topic)?.queues[0]?.endOffset ?? 0;
  const state = tables.delivery(group, topic, 0)?.state;
  let waiting = endOffset - (state?.nextOffset ?? 0) + (state?.openCount ?? 0);
  const maxAttempts = tables.groups.get(group)?.config.maxAttempts ?? Infinity;
  const deferred: Buffer[] = [];
  const letters: Buffer[] = [];
  for (const { record, sinceMs, attempts: leases } of messages) {
    const origin = copies.originOf(record, group);
    const attempts = storedReconsumeTimes(record) + leases;
    // A copy starts with no leases, so its queue would never find it exhausted.
    const isExhausted = leases > 0 && attempts >= maxAttempts;
    const reason = deadLetterReason[isExhausted ? 'ATTEMPTS_USED_UP' : 'SUBSCRIPTIONS_DIFFER'];
    const cause = { reason, attempts };
    // A message that moves within the retry topic is counted already.
    const isCounted = storedTopic(record) === topic;
    const hasCapacity = isCounted || waiting < settings.maxOpenMessages;
    if (!isExhausted && sinceMs !== 'expired' && hasCapacity) {
      if (!isCounted) waiting++;
      deferred.push(copies.retry(record, group, origin, attempts, Math.floor(sinceMs)));
    } else letters.push(copies.deadLetter(record, group, origin, cause, attempts));
  }
  assert(deferred.length + letters.length === messages.length, 'each passed message has one copy');
  if (deferred.length > 0) {
    const firstOffset = await append(options, group, groupEpoch, topic, deferred);
    probe.messagesDeferred += deferred.length;
    // Only a topic that the group has opened counts toward its lag.
    await groupOffsets.open(group, topic);
    if (firstOffset <= committedOffset()) endPolls(group);
  }
  if (letters.length > 0) {
    await append(options, group, groupEpoch, deadLetterTopic(group), letters);
    for (const letter of letters)
      probe.deadLetters.add(copies.originOf(letter, group).topic, group, 1);
  }
}

/** @returns the offset of the first record */
async function append(
  { tables, proposer, leadership }: DeferralOptions,
  group: string,
  groupEpoch: number,
  name: string,
  records: readonly Buffer[],
): Promise<number> {
  const requireGroup = (): void => {
    leadership.requireLeader();
    if (tables.groups.get(group)?.epoch !== groupEpoch) throw groupGone(group);
  };
  // A separate entry, so that a group that is being deleted leaves no copy to its successor.
  if (!tables.topics.has(name)) {
    requireGroup();
    await proposer.command(groupTopicCreation(name));
  }
  let firstOffset = Infinity;
  for (const batch of batchesOf(records)) {
    requireGroup();
    for (const result of await proposer.propose(batch.map((record) => proposedCopy(record)))) {
      if (isMqError(result)) throw result;
      firstOffset = Math.min(firstOffset, result as number);
    }
  }
  return firstOffset;
}

function* batchesOf(records: readonly Buffer[]): Iterable<Buffer[]> {
  let batch: Buffer[] = [];
  let sizeBytes = 0;
  for (const record of records) {
    if (batch.length > 0 && sizeBytes + record.length > PROPOSAL_BYTES_MAX) {
      yield batch;
      batch = [];
      sizeBytes = 0;
    }
    batch.push(record);
    sizeBytes += record.length;
  }
  if (batch.length > 0) yield batch;
}

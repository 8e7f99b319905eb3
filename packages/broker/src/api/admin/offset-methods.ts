import { type Caller } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { checkGroupName, checkTopicName, noTopic, OK_STATUS, statusOf } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { deadLetterLimits, type DeadLetterResend } from '../../leader/dead-letters/resend.js';
import { type ResetTarget } from '../../messaging.js';
import { resendCheck } from '../common/object-permissions.js';
import { type Reply } from './admin-method.js';
import { type AdminSource } from './admin-source.js';

/** ResetOffset. */
export async function resetOffset(
  { messaging, resets }: Pick<AdminSource, 'messaging' | 'resets'>,
  request: adminProto.ResetOffsetRequest,
): Promise<Reply<'ResetOffset'>> {
  const { group, topic, queueId, dryRun } = request;
  checkGroupName(group);
  checkTopicName(topic);
  if (messaging.metadata.topic(topic) === null) throw noTopic(topic);
  const queue = queueId < 0 ? null : queueId;
  const target = targetOf(request);
  return resets.reset(group, topic, queue, target, dryRun);
}

function targetOf({ target, value }: adminProto.ResetOffsetRequest): ResetTarget {
  if ((target === 0 || target === 1) && value !== 0)
    throw new MqError(
      'BAD_REQUEST',
      'the value of a reset needs the target TIMESTAMP or OFFSET; set the target, or omit the value',
    );
  switch (target) {
    case 0:
      return { kind: 'beginning' };
    case 1:
      return { kind: 'end' };
    case 2:
      return { kind: 'timestamp', timestampMs: value };
    case 3:
      return { kind: 'offset', offset: value };
    default:
      throw new MqError('BAD_REQUEST', `the target ${String(target)} of a reset is not known`);
  }
}

/** ListDeadLetters. */
export async function listDeadLetters(
  deadLetters: Pick<DeadLetterResend, 'page'>,
  { group, fromOffset, countMax, selection }: adminProto.ListDeadLettersRequest,
): Promise<Reply<'ListDeadLetters'>> {
  checkGroupName(group);
  const count = countMax > 0 ? countMax : deadLetterLimits.pageMax;
  const { letters, nextOffset, endOffset } = await deadLetters.page(
    group,
    fromOffset,
    count,
    selection ?? undefined,
  );
  return {
    letters: letters.map((letter) => ({
      ...letter,
      tag: letter.tag ?? '',
      properties: Object.fromEntries(letter.properties),
    })),
    nextOffset,
    endOffset,
    selected: true,
  };
}

/** ResendDeadLetters. */
export async function resendDeadLetters(
  deadLetters: Pick<DeadLetterResend, 'resend'>,
  { group, offsets, toTopic }: adminProto.ResendDeadLettersRequest,
  caller: Caller,
): Promise<Reply<'ResendDeadLetters'>> {
  checkGroupName(group);
  const outcomes = await deadLetters.resend(
    group,
    offsets,
    toTopic ? 'topic' : 'group',
    resendCheck(caller, group),
  );
  return {
    outcomes: outcomes.map(({ queueOffset, error, sent }) => {
      const { code, message } = error === null ? OK_STATUS : statusOf(error, 'RAFTMQ');
      return { queueOffset, code, message, sent };
    }),
  };
}

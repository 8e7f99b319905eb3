import { type MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { onGroup, onTopic, onSome, shareUserOf, type Permission } from '@raftmq/auth';
import { statusCode, statusOf, checkGroupName, OK_STATUS, deadLetterTopic } from '@raftmq/protocol';
import { deadLetterLimits, type DeadLetter } from '../../leader/dead-letters/resend.js';
import { resendCheck } from '../common/object-permissions.js';
import { operations } from './operation.js';

export const DEAD_LETTER_OPERATIONS = operations({
  ListDeadLetters: {
    permission: onDeadLetters,
    audit: null,
    handle: async ({ messaging }, { group, fromOffset, countMax, selection }) => {
      checkGroupName(group);
      const count = countMax > 0 ? countMax : deadLetterLimits.pageMax;
      const page = await messaging.deadLetterResend.page(
        group,
        fromOffset,
        count,
        selection ?? undefined,
      );
      return { ...page, letters: wireLetters(page.letters), selected: true };
    },
  },
  CountDeadLetters: {
    permission: () => [onSome('Group', 'Get')],
    audit: null,
    handle: async ({ deadLetterCounts }, _, caller) => ({
      groups: await deadLetterCounts.groups((group) => caller.may(onGroup(group, 'Get'))),
    }),
  },
  CountDeadLetterReasons: {
    permission: onDeadLetters,
    audit: null,
    handle: ({ stored, deadLetterCounts }, { group }, caller) => {
      checkGroupName(group);
      return stored.guarded(shareUserOf(caller), () => deadLetterCounts.reasons(group));
    },
  },
  ResendDeadLetters: {
    // The handler also checks where each dead letter goes.
    permission: ({ group }) => [onGroup(group, 'Update')],
    audit: ({ group, offsets, toTopic }, response) => ({
      resource: `Group:${group}`,
      details: {
        toTopic,
        requested: offsets.length,
        sent: response?.outcomes.filter(({ sent }) => sent).length,
        failed: response?.outcomes.filter(({ code }) => code !== statusCode.OK).length,
      },
    }),
    handle: async ({ messaging }, { group, offsets, toTopic }, caller) => {
      checkGroupName(group);
      const outcomes = await messaging.deadLetterResend.resend(
        group,
        offsets,
        toTopic ? 'topic' : 'group',
        resendCheck(caller, group),
      );
      return { outcomes: outcomes.map(({ error, ...one }) => ({ ...one, ...wireStatus(error) })) };
    },
  },
  DiscardDeadLetters: {
    permission: ({ group }) => [onGroup(group, 'Update')],
    audit: ({ group, letters }, response) => ({
      resource: `Group:${group}`,
      details: {
        requested: letters.length,
        discardedOffsets: response?.outcomes
          .flatMap(({ discarded, queueOffset }) => (discarded ? queueOffset : []))
          .join(' '),
        failed: response?.outcomes.filter(({ code }) => code !== statusCode.OK).length,
      },
    }),
    handle: async ({ messaging }, { group, letters }) => {
      checkGroupName(group);
      const outcomes = await messaging.deadLetterResend.discard(group, letters);
      return { outcomes: outcomes.map(({ error, ...one }) => ({ ...one, ...wireStatus(error) })) };
    },
  },
});

/** The permissions for whatever shows the content of a group's dead letters. */
function onDeadLetters({ group }: { readonly group: string }): Permission[] {
  return [onGroup(group, 'Get'), onTopic(deadLetterTopic(group), 'Sub', 'Get')];
}

function wireStatus(error: MqError | null): { code: number; message: string } {
  const { code, message } = error === null ? OK_STATUS : statusOf(error, 'RAFTMQ');
  return { code, message };
}

function* wireLetters(letters: readonly DeadLetter[]): Iterable<adminProto.DeadLetter> {
  for (const { tag, properties, ...letter } of letters)
    yield { ...letter, tag: tag ?? '', properties: Object.fromEntries(properties) };
}

import { setImmediate } from 'node:timers/promises';
import { MqError, runYielding } from '@raftmq/base';
import { onGroup, onTopic } from '@raftmq/auth';
import { checkGroupName, checkTopicName } from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { DeadLetterCounts } from '../../leader/dead-letters/counts.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { DelayedMessages } from '../../leader/query/delayed-messages.js';
import { listLiteTopics } from '../../leader/query/lite-topic-list.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { type Tables } from '../../state/tables/tables.js';
import { type TimerName } from '../../state/tables/timers-row.js';
import { type ApiServices } from '../common/services.js';
import { adminContext, asResult, atLeader, inResult } from './admin-method.js';

interface BrowseSource {
  readonly tables: Tables;
  readonly messaging: Pick<MessagingService, 'deadLetterResend' | 'queues' | 'records' | 'timers'>;
  /** Its limit on concurrent queries also applies to the scans here. */
  readonly queries: Pick<MessageQueries, 'guarded' | 'storedAtMs'>;
}

/** The methods for delayed messages, lite topics and the counts of dead letters. */
export function browseMethods(
  services: ApiServices,
  { tables, messaging, queries }: BrowseSource,
): readonly RawMethod[] {
  const context = adminContext(services);
  const delayed = new DelayedMessages(messaging.records.reader, messaging.timers);
  const deadLetters = new DeadLetterCounts({
    tables,
    consumeQueues: messaging.queues,
    letters: messaging.deadLetterResend,
    storedAtMs: (...message) => queries.storedAtMs(...message),
  });
  return [
    atLeader(context, 'ListDelayedMessages', inResult, async (request, caller) => {
      if (request.topic !== '') checkTopicName(request.topic);
      const query = {
        ...request,
        from: timerName(request.from ?? { dueMs: 0, id: 0 }),
        countMax: Math.max(0, request.countMax),
        mayRead: (topic: string) => caller.may(onTopic(topic, 'Get')),
      };
      const { messages, next } = await queries.guarded(() => delayed.list(query));
      return { messages, next: next ?? undefined };
    }),
    atLeader(context, 'RecallDelayedMessage', asResult, (request) => {
      checkTopicName(request.topic);
      return delayed.recall(request.topic, timerName(request));
    }),
    atLeader(context, 'ListLiteTopics', inResult, (request) => {
      checkTopicName(request.topic);
      return queries.guarded(() =>
        runYielding(listLiteTopics(tables, request), () => setImmediate()),
      );
    }),
    atLeader(context, 'CountDeadLetters', inResult, async (_, caller) => ({
      groups: await deadLetters.groups((group) => caller.may(onGroup(group, 'Get'))),
    })),
    atLeader(context, 'CountDeadLetterReasons', inResult, ({ group }) => {
      checkGroupName(group);
      return queries.guarded(() => deadLetters.reasons(group));
    }),
  ];
}

function timerName({ dueMs, id }: TimerName): TimerName {
  if (dueMs >= 0 && id >= 0) return { dueMs, id };
  throw new MqError(
    'BAD_REQUEST',
    `a delivery time and an id must not be negative: ${dueMs}, ${id}`,
  );
}

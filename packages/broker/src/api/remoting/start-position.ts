/*
 * Where a remoting consumer starts in a queue in which its group has no offset. The broker either
 * names an offset, or reports that there is none, and the client then applies its `consumeFromWhere`.
 *
 * Invariant: a client's choice applies to the messages from before its group started in the topic.
 * It never skips a queue that was added later, here or at another broker group.
 * test/integration/remoting/remoting-start.test.ts checks this.
 */

import { shareUserOf } from '@raftmq/auth';
import { isMqError, sleep, within } from '@raftmq/base';
import { isGroupTopic, remotingSdk, retryTopic } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Envelope } from '../../cluster/forwarding/envelope.js';
import { type GroupQueue } from '../../messaging.js';
import { type Call, identify, type RemotingServices } from './call.js';
import { sessionOf, type Session } from './session.js';
import { GATHER_MS, ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/**
 * A new group starts at offset 0 if the queue's first message is within this distance of the end of
 * the log. RocketMQ does the same while that message is still in memory.
 */
export const RECENT_LOG_BYTES = 1024 * 1024 * 1024;

/**
 * Asks a Java client for its `consumeFromWhere`, if its heartbeat cannot tell: a query may overtake
 * the first heartbeat, and that of a lite pull consumer always names the default. A client
 * that must not be asked gets a short time for its heartbeat.
 * @returns what to add to the envelope
 */
export function queryStartPosition(
  services: RemotingServices,
  call: Call,
  connection: RemotingConnection,
): Promise<Partial<Envelope>> | void {
  const { messaging, clock } = services;
  const { request, fields } = call;
  identify(services, call);
  if (!remotingSdk.reportsRunningInfo(request) || isPushConsumer(call.envelope)) return;
  const queue = {
    group: fields.group(),
    topic: fields.topic(),
    queueId: fields.integer('queueId'),
  };
  if (!fields.flag('setZeroIfNotFound', true) || isGroupTopic(queue.topic)) return;
  if (messaging.groupOffsets.committed(queue) !== null) return;
  const session = sessionOf(connection);
  if (remotingSdk.queriesOffsetsWhenAsked(request))
    return awaitConsumeType(services, call, session);
  // A client may take an error for "no offset", and would skip to the end of the queue.
  return session.runningInfo(clock, queue.group).then(
    ({ consumeFromWhere }) => (consumeFromWhere === '' ? {} : { consumeFromWhere }),
    () => ({}),
  );
}

/** Waits briefly for the first heartbeat of a connection, and then identifies the call. */
export async function awaitHeartbeat(
  services: RemotingServices,
  call: Call,
  session: Session,
): Promise<void> {
  const { clock } = services;
  const endMs = (session.heartbeatDeadlineMs ??= clock.monotonicMs() + ROUND_TRIP_MS);
  while (call.envelope.consumeType === '' && clock.monotonicMs() < endMs) {
    await sleep(clock, GATHER_MS);
    identify(services, call);
  }
}

async function awaitConsumeType(
  services: RemotingServices,
  call: Call,
  session: Session,
): Promise<Partial<Envelope>> {
  const { messaging, logger } = services;
  const isFirst = session.heartbeatDeadlineMs === null;
  await awaitHeartbeat(services, call, session);
  const group = call.fields.group();
  const hasStart = (messaging.metadata.group(group)?.consumeFrom?.kind ?? 'first') !== 'first';
  if (isFirst && !hasStart && isPullConsumer(call.envelope))
    logger.warn(
      { group, client: call.peer },
      'a Java pull consumer cannot report its consumeFromWhere, and may start at the first message; to start at a time, create its group with --consume-from',
    );
  return {};
}

/** @returns null if the client chooses */
export async function startOffset(
  { messaging: { groupOffsets, overlaps }, stored }: RemotingServices,
  { fields, envelope }: Call,
  queue: GroupQueue,
): Promise<number | null> {
  const { group, topic, queueId } = queue;
  if (!fields.flag('setZeroIfNotFound', true)) return null;
  // A retry can be due before its consumer has the route of this queue.
  if (topic === retryTopic(group)) return stored.rangeOf(topic, queueId).minOffset;
  const choice = choiceOf(envelope);
  if (choice === 'time') {
    const offset = await groupOffsets.offsetSinceStart(queue);
    return offset === stored.rangeOf(topic, queueId).minOffset ? offset : null;
  }
  if (stored.startsWithin(topic, queueId, RECENT_LOG_BYTES)) return 0;
  if (choice === null) return null;
  const sinceStart = await groupOffsets.offsetSinceStart(queue);
  // Until now, the queue may have belonged to a member that does not subscribe to the topic.
  const timeMs = overlaps.subscribedSinceMs(group, topic);
  if (timeMs === null) return sinceStart;
  const subscribed = await groupOffsets.query(topic, queueId, { kind: 'group-time', timeMs });
  return Math.min(subscribed, sinceStart ?? subscribed);
}

/**
 * On the leader: records when the group started, if its client may skip messages, and tells the other
 * broker groups. The client waits only briefly for that; if it fails, the periodic metadata sync
 * delivers the record.
 */
export async function recordStart(
  { messaging: { groupOffsets, metadata }, users, clock }: RemotingServices,
  { envelope, caller }: Call,
  { group, topic }: GroupQueue,
): Promise<void> {
  if (choiceOf(envelope) === null || isGroupTopic(topic)) return;
  const ignore = (error: unknown): void => {
    // The group's pulls report the error.
    if (!isMqError(error)) throw error;
  };
  if (metadata.group(group) === null)
    await metadata.createGroup(group, shareUserOf(caller)).catch(ignore);
  const record = async (): Promise<void> => {
    const records = await groupOffsets.recordStart(group, topic);
    if (records.length > 0 && metadata.brokerGroups().length > 1)
      await users.sync.propagate(records);
  };
  await within(clock, ROUND_TRIP_MS, record().catch(ignore));
}

/**
 * Where the client would start. A pull consumer that starts at the end does not count: it may never
 * commit, and then expects the end at each of its starts.
 */
function choiceOf(envelope: Envelope): 'time' | 'end' | null {
  const { consumeFromWhere } = envelope;
  if (consumeFromWhere === 'CONSUME_FROM_TIMESTAMP') return 'time';
  return consumeFromWhere === 'CONSUME_FROM_LAST_OFFSET' && !isPullConsumer(envelope)
    ? 'end'
    : null;
}

function isPullConsumer({ consumeType }: Envelope): boolean {
  return consumeType === 'CONSUME_ACTIVELY';
}

function isPushConsumer({ consumeType }: Envelope): boolean {
  return consumeType === 'CONSUME_PASSIVELY';
}

/*
 * A broadcasting consumer asks for the end of each queue in which it has no offset, and starts there.
 * That includes a queue which is added while it runs, and which producers may find first (ADR 0101).
 *
 * Invariant: a broadcasting push consumer that starts at the end of a queue gets all of its messages,
 * if it was connected to the cluster before the first of them was stored.
 */

import { BoundedMap } from '@raftmq/base';
import { type Frame, type RemotingConnection } from '@raftmq/rpc';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';
import { type GroupQueue } from '../../messaging.js';
import { type Call, type RemotingServices } from './call.js';
import { awaitHeartbeat } from './start-position.js';

/** Tells the leader that a broadcasting push consumer pulls from what was the end of the queue. */
const AT_END_FIELD = 'raftmqStartsAtEnd';
/** A client finds a queue within a minute. An older queue is not checked, because that asks all brokers. */
const FIRST_MESSAGE_AGE_MS_MAX = 10 * 60_000;
const QUEUES_PER_CONNECTION_MAX = 4_096;

/** The queues whose end a connection has asked for, with the offset of its next pull; null before that. */
const ends = new WeakMap<RemotingConnection, BoundedMap<string, number | null>>();

const keyOf = ({ fields }: Call): string => `${fields.integer('queueId')} ${fields.topic()}`;

/** Records a `GET_MAX_OFFSET` request. */
export function noteEndQuery(_: RemotingServices, call: Call, connection: RemotingConnection): void {
  if (!ends.has(connection)) ends.set(connection, new BoundedMap(QUEUES_PER_CONNECTION_MAX));
  ends.get(connection)!.set(keyOf(call), null);
}

/**
 * For a pull that commits no offset. A consumer can pull from a new broker group before its first
 * heartbeat there, so that pull waits briefly.
 * @returns the field to add to the request; undefined for most pulls
 */
export function startAtEndFields(
  services: RemotingServices,
  call: Call,
  connection: RemotingConnection,
): Promise<Frame['fields']> | undefined {
  const asked = ends.get(connection);
  const { fields } = call;
  if (asked === undefined || asked.size === 0 || !asked.has(keyOf(call))) return;
  return awaitHeartbeat(services, call, connection).then((): Frame['fields'] => {
    const offset = fields.integer('queueOffset');
    if (fields.text('messageModel', '') !== 'BROADCASTING') return {};
    if (fields.text('consumeType', '') !== 'CONSUME_PASSIVELY') return {};
    // A pull that fails is repeated with the same offset.
    if ((asked.get(keyOf(call)) ?? offset) !== offset) {
      asked.delete(keyOf(call));
      return {};
    }
    asked.set(keyOf(call), offset);
    return { [AT_END_FIELD]: 'true' };
  });
}

/** On the leader: whether {@link skipsAddedQueue} must check this pull. */
export function startsAtEnd({ fields }: Call): boolean {
  return fields.flag(AT_END_FIELD) && fields.integer('queueOffset') > 0;
}

/** Whether the consumer of a pull was connected before the queue got its first message. */
export async function skipsAddedQueue(
  services: RemotingServices,
  { fields }: Call,
  { group, topic, queueId }: GroupQueue,
): Promise<boolean> {
  const { stored, clock, peers, registry, messaging } = services;
  if (stored.rangeOf(topic, queueId).minOffset > 0) return false;
  const ageMs = clock.wallMs() - (await stored.storedAtMs(topic, queueId, 0));
  if (ageMs > FIRST_MESSAGE_AGE_MS_MAX) return false;
  const others = messaging.metadata.brokerGroups().filter(({ name }) => name !== services.ownGroup);
  const [near, far] = await Promise.all([
    peers.askOthers('ListMembers', { group }, ROUND_TRIP_MS),
    Promise.all(
      others
        .flatMap(({ replicas }) => replicas)
        .map((replica) => peers.askAt(replica, 'ListMembers', { group }, ROUND_TRIP_MS)),
    ),
  ]);
  return [
    ...registry.members(group),
    ...near.flatMap(({ response }) => response.members),
    ...far.flatMap((response) => response?.members ?? []),
  ].some((one) => one.clientId === fields.text('clientId', '') && one.connectedMs > ageMs);
}

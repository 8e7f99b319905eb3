/*
 * A broadcasting consumer asks for the end of each queue in which it has no offset, and starts there.
 * That includes a queue which is added while it runs, and which producers may find first (ADR 0101).
 *
 * Invariant: a broadcasting push consumer that starts at the end of a queue gets all of its messages,
 * if it was connected to the cluster before the first of them was stored.
 * test/integration/remoting/added-queues.test.ts checks this.
 */

import { type RemotingConnection } from '@raftmq/rpc';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';
import { type GroupQueue } from '../../messaging.js';
import { addToEnvelope, type Call, type RemotingServices } from './call.js';
import { sessionOf, type Session } from './session.js';
import { awaitHeartbeat } from './start-position.js';

/** A client finds a queue within a minute. An older queue is not checked, because that asks all brokers. */
const FIRST_MESSAGE_AGE_MS_MAX = 10 * 60_000;
/** At this number, a connection's record starts again. Its running consumers then keep their offsets. */
const FIRST_PULLS_PER_CONNECTION_MAX = 16_384;

function limitRecord({ endQueries, firstPulls }: Session): void {
  if (firstPulls.size < FIRST_PULLS_PER_CONNECTION_MAX) return;
  endQueries.clear();
  firstPulls.clear();
}

const keyOf = ({ fields }: Call): string => `${fields.integer('queueId')} ${fields.topic()}`;

/** Records a `GET_MAX_OFFSET` request. */
export function noteEndQuery(
  _: RemotingServices,
  call: Call,
  connection: RemotingConnection,
): void {
  const session = sessionOf(connection);
  limitRecord(session);
  session.endQueries.renew(keyOf(call), true);
}

/**
 * Sets `startsAtEnd` in the envelope. A consumer can pull from a new broker group before its
 * first heartbeat there, so that pull waits briefly.
 * @param commits whether the pull commits an offset, which that of a broadcasting consumer never does
 * @returns undefined unless the pull must wait
 */
export function markStartAtEnd(
  services: RemotingServices,
  call: Call,
  connection: RemotingConnection,
  commits: boolean,
): Promise<void> | void {
  if (commits) return;
  const session = sessionOf(connection);
  const { endQueries } = session;
  if (call.envelope.consumeType === '' && endQueries.size > 0 && endQueries.has(keyOf(call)))
    return awaitHeartbeat(services, call, session).then(() => notePull(call, session));
  notePull(call, session);
}

function notePull(call: Call, session: Session): void {
  const { envelope, fields } = call;
  if (envelope.messageModel !== 'BROADCASTING') return;
  if (envelope.consumeType !== 'CONSUME_PASSIVELY') return;
  limitRecord(session);
  const { endQueries, firstPulls } = session;
  const key = `${fields.group()} ${keyOf(call)}`;
  const offset = fields.integer('queueOffset');
  // A pull that fails is repeated with the same offset.
  const isAtEnd = firstPulls.has(key)
    ? firstPulls.get(key) === offset
    : endQueries.has(keyOf(call));
  firstPulls.set(key, isAtEnd ? offset : null);
  if (isAtEnd) addToEnvelope(call, { startsAtEnd: true });
}

/** On the leader: whether {@link skipsAddedQueue} must check this pull. */
export function startsAtEnd({ envelope, fields }: Call): boolean {
  return envelope.startsAtEnd && fields.integer('queueOffset') > 0;
}

/**
 * Whether the consumer of a pull may have been connected before the queue got its first message.
 * A broker group that does not respond may have had that connection.
 */
export async function skipsAddedQueue(
  services: RemotingServices,
  { envelope }: Call,
  { group, topic, queueId }: GroupQueue,
): Promise<boolean> {
  const { stored, clock, peers, registry, messaging } = services;
  if (stored.rangeOf(topic, queueId).minOffset > 0) return false;
  const ageMs = clock.wallMs() - (await stored.storedAtMs(topic, queueId, 0));
  if (ageMs > FIRST_MESSAGE_AGE_MS_MAX) return false;
  const others = messaging.metadata.otherMembers();
  const [near, ...far] = await Promise.all([
    peers.askOthers('ListMembers', { group }, ROUND_TRIP_MS),
    ...others.map(({ replicas }) =>
      Promise.all(replicas.map((at) => peers.askAt(at, 'ListMembers', { group }, ROUND_TRIP_MS))),
    ),
  ]);
  if (far.some((responses) => responses.every((response) => response === null))) return true;
  return [
    ...registry.members(group),
    ...near.flatMap(({ response }) => response.members),
    ...far.flat().flatMap((response) => response?.members ?? []),
  ].some((one) => one.clientId === envelope.clientId && one.connectedMs > ageMs);
}

/* The parties of the mixed load that need little CPU time, and so share the main process. */
import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { messagesIn } from '@raftmq/protocol';
import { type Cluster, type ClusterNode } from '../../harness/index.js';
import { messagingClient, propertiesOf, PULL_RESULTS } from '../../harness/messaging.js';
import { heartbeatOf, pullFields, TestRemotingClient } from '../../harness/remoting-client.js';
import { isOver, QUEUES, tally, type Tally, type Turn } from './turn.js';
import { middleOf, type Waits } from './verdict.js';

const PROBE_INTERVAL_MS = 100;
const DELAY_MS = 1_000;
/** How long a probe may remain unfinished after the load has ended. */
const GRACE_MS = 10_000;
/** `sysFlag` has the bits for a long poll and for a subscription. */
const LONG_POLL = { sysFlag: 6, suspendTimeoutMillis: 500 };

/** Pulls 32 messages at a time from one queue, and yields each response and its message count. */
async function* pulls(client: TestRemotingClient, topic: string, queueId: number) {
  for (let queueOffset = 0; ;) {
    const fields = { ...pullFields(topic), ...LONG_POLL, queueId, queueOffset };
    const response = await client.call('PULL_MESSAGE', fields);
    if (!PULL_RESULTS.includes(response.code))
      throw new Error(`a pull from ${topic} failed with ${response.code}: ${response.remark}`);
    const nextOffset = Number(response.fields['nextBeginOffset']);
    yield { response, messages: nextOffset - queueOffset };
    queueOffset = nextOffset;
  }
}

/** A remoting consumer group, with one pull in flight for each queue. */
export function consumeOverRemoting(turn: Turn): Promise<Tally> {
  const client = new TestRemotingClient(turn.leader);
  return tally(turn, (count) => {
    const follow = async (queueId: number): Promise<void> => {
      for await (const { messages } of pulls(client, turn.topic, queueId)) {
        count(messages);
        if (isOver(turn)) break;
      }
    };
    return Promise.all(Array.from({ length: QUEUES }, (_, queueId) => follow(queueId)));
  }).finally(() => client.close());
}

/**
 * Starts `probe` at a fixed rate, whether or not the earlier ones have finished.
 *
 * @param delayMs the part of a probe that is not a wait; the probes start that much earlier
 * @returns the median wait in milliseconds, in which a failed probe counts as Infinity; Infinity if
 *   no probe finished under load
 */
async function medianWaitMs(
  turn: Turn,
  probe: () => Promise<unknown>,
  delayMs = 0,
): Promise<number> {
  const failures = new Set<string>();
  const waitsMs: number[] = [];
  let finishedUnderLoad = 0;
  const time = async (i: number): Promise<void> => {
    const startMs = performance.now();
    waitsMs[i] = Infinity;
    await probe();
    waitsMs[i] = performance.now() - startMs - delayMs;
    if (!isOver(turn)) finishedUnderLoad++;
  };
  const probes: Promise<unknown>[] = [];
  await pause(turn.fromMs - delayMs - Date.now());
  while (Date.now() + delayMs < turn.untilMs) {
    probes.push(time(probes.length).catch((error: unknown) => failures.add(errorText(error))));
    await pause(PROBE_INTERVAL_MS);
  }
  await Promise.race([Promise.all(probes), pause(GRACE_MS, null, { ref: false })]);
  for (const failure of failures) process.stderr.write(`${failure}\n`);
  return finishedUnderLoad === 0 ? Infinity : middleOf(waitsMs);
}

/** @returns how long after its delivery time a delayed message reaches its consumer, in milliseconds */
async function delayedWaitMs(turn: Turn, topic: string): Promise<number> {
  const producer = new TestRemotingClient(turn.leader);
  const consumer = new TestRemotingClient(turn.leader);
  const arrivals = new Map<string, () => void>();
  let isMeasured = false;
  const consume = async (): Promise<void> => {
    for await (const { response } of pulls(consumer, topic, 0)) {
      for (const { body } of messagesIn(response)) arrivals.get(body.toString())!();
      if (isMeasured) break;
    }
  };
  const sendAndReceive = (): Promise<unknown> => {
    const message = { body: String(arrivals.size), deliveryTimestampMs: Date.now() + DELAY_MS };
    const arrived = new Promise<void>((resolve) => arrivals.set(message.body, resolve));
    return Promise.all([producer.send(topic, message.body, propertiesOf(message)), arrived]);
  };
  const measured = medianWaitMs(turn, sendAndReceive, DELAY_MS).finally(() => (isMeasured = true));
  const [waitMs] = await Promise.all([measured, consume()]);
  producer.close();
  consumer.close();
  return waitMs;
}

/** @returns the function that measures all waits during a turn */
export async function openProbes(
  cluster: Cluster,
  leader: ClusterNode,
): Promise<(turn: Turn) => Promise<Waits>> {
  await cluster.createTopic('slow');
  await cluster.createTopic('transactions', 'TRANSACTION');
  const grpc = messagingClient(cluster, 'gRPC');
  const remoting = cluster.remoting(leader);
  let clients = 0;
  const transact = async () => (await grpc.prepare('transactions', { body: 'x' })).commit();
  const send = () => remoting.send('slow', 'x');
  const describe = () => cluster.admin.topics.describe('slow');
  const join = (): Promise<unknown> => {
    const client = new TestRemotingClient(leader.remoting);
    const heartbeat = heartbeatOf(`new-${clients++}`, 'slow');
    return client.ok('HEART_BEAT', {}, heartbeat).finally(() => client.close());
  };
  await Promise.all([transact(), send(), describe()]);
  return async (turn) => {
    const [delayedMs, transactionMs, slowSendMs, newClientMs, adminMs] = await Promise.all([
      delayedWaitMs(turn, delayedTopicOf(turn.topic)),
      medianWaitMs(turn, transact),
      medianWaitMs(turn, send),
      medianWaitMs(turn, join),
      medianWaitMs(turn, describe),
    ]);
    return { delayedMs, transactionMs, slowSendMs, newClientMs, adminMs };
  };
}

export const delayedTopicOf = (topic: string): string => `${topic}-delayed`;

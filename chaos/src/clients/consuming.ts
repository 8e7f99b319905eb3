import { setTimeout as sleep } from 'node:timers/promises';
import { PullConsumer } from '@raftmq/client';
import { deadLetterTopic } from '@raftmq/protocol';
import { type Span, type Workload } from '../history/events.js';
import { nowMs, until } from '../util/time.js';
import { contentOf } from './body.js';
import { auditGroupOf, nameOf, PAUSE_MS, timed, type JobContext } from './job.js';
import { started } from './raftmq-sdk.js';
import { BATCH_MESSAGES, INVISIBLE_MS, type Incoming } from './sdk.js';

/** The consumer of the `lagging` workload works for this time, and then pauses. */
const LAGGING_WORK_MS = 5_000;
/** Long enough for the first waiting messages to move to an archive file, or on to S3. */
const LAGGING_PAUSE_MS = { min: 10_000, max: 45_000 };

/** What the test runner has stopped. */
export interface Stopped {
  readonly sending: boolean;
  readonly consuming: boolean;
}

/**
 * Runs a member of the workload's consumer group. In the `churn` workload, a member leaves after a
 * few seconds without acknowledging its last messages, and a new member replaces it. A remoting
 * group has two members, one of which is replaced regularly. Members stay once sending has stopped.
 */
export async function consume(
  work: JobContext,
  workload: Workload,
  stopped: Stopped,
): Promise<void> {
  const { client, sdk, history, random } = work;
  const name = nameOf(work.prefix, workload);
  const note = (
    { body, offset, attempt, failed }: Incoming,
    { fromMs, toMs }: Span,
    invisibleMs: number,
  ): string => {
    const { id } = contentOf(body);
    history.add({
      op: 'delivery',
      client,
      workload,
      id,
      offset,
      attempt,
      ...(failed === true ? { failed } : {}),
      invisibleMs,
      fromMs,
      toMs,
    });
    return id;
  };
  const take = (message: Incoming): void => {
    const atMs = nowMs();
    const id = note(message, { fromMs: atMs, toMs: atMs }, 0);
    // A remoting client has no ack call. The event lets the checkers count repeated messages.
    if (message.failed === false)
      history.add({ op: 'ack', client, id, outcome: 'ok', fromMs: atMs, toMs: atMs });
  };
  const listen = async (isReplaced: boolean): Promise<void> => {
    while (!stopped.consuming) {
      const leave = await until('a push consumer to start', Infinity, () =>
        sdk.listen(name, name, take, workload === 'orderly'),
      );
      const leavesAtMs = isReplaced ? nowMs() + random.integer(15_000, 45_000) : Infinity;
      await until(
        'the time to leave',
        Infinity,
        () => stopped.consuming || (nowMs() > leavesAtMs && !stopped.sending),
      );
      await timed(leave);
    }
  };
  if (workload === 'push') return listen(false);
  if (client === 'remoting') {
    await Promise.all([listen(false), listen(true)]);
    return;
  }
  while (!stopped.consuming) {
    const receiver = await until('a consumer to start', Infinity, () => sdk.receiver!(name, name));
    const leavesAtMs = workload === 'churn' ? nowMs() + random.integer(1_000, 5_000) : Infinity;
    let pausesAtMs = workload === 'lagging' ? 0 : Infinity;
    while (!stopped.consuming) {
      if (nowMs() > pausesAtMs) {
        const endMs = nowMs() + random.integer(LAGGING_PAUSE_MS.min, LAGGING_PAUSE_MS.max);
        await until('the end of the pause', Infinity, () => stopped.sending || nowMs() > endMs);
        pausesAtMs = nowMs() + LAGGING_WORK_MS;
      }
      const [call, messages = []] = await timed(() => receiver.receive());
      const ids = messages.map((message) => note(message, call, INVISIBLE_MS));
      if (nowMs() > leavesAtMs && !stopped.sending) break;
      const acks = (workload === 'dead' ? [] : messages).map((message, i) => async () => {
        const [ack] = await timed(() => message.ack());
        history.add({ op: 'ack', client, id: ids[i]!, ...ack });
      });
      await Promise.all(acks.map((ack) => ack()));
      if (messages.length < BATCH_MESSAGES) await sleep(random.integer(0, PAUSE_MS));
    }
    void timed(() => receiver.close());
  }
}

/** Repeatedly commits the end of a queue as the consumer offset, or reads that offset. */
export async function useOffset(
  work: JobContext,
  op: 'commit-offset' | 'read-offset',
  stopped: Stopped,
): Promise<void> {
  const { client, endpoints, history, timeoutMs } = work;
  const topic = nameOf(work.prefix, 'offsets');
  const consumer = await started(
    new PullConsumer({ ...work.login, endpoints, group: `${topic}-pull` }),
  );
  const queue = (await until('a route', timeoutMs, () => consumer.queues(topic)))[0]!;
  while (!stopped.consuming) {
    await sleep(PAUSE_MS);
    if (op === 'read-offset') {
      const [call, offset] = await timed(() => consumer.committed(queue));
      history.add({ op, client, offset: offset ?? 0, ...call });
      continue;
    }
    const [, offset] = await timed(() => consumer.offsetOf(queue, 'last'));
    if (offset === undefined) continue;
    // Reassign each time: a consumer that remembers its last commit may skip the call.
    consumer.assign([]);
    consumer.assign([queue]);
    // After a promotion, a client may commit only an offset at which it has pulled.
    consumer.seek(queue, offset);
    await timed(() => consumer.poll(PAUSE_MS));
    consumer.seek(queue, offset);
    const [call] = await timed(() => consumer.commit());
    history.add({ op, client, offset, ...call });
  }
}

/** The final read of the dead letters of the `dead` workload. */
export async function auditDeadLetters({ sdk, prefix, history }: JobContext): Promise<never> {
  const receiver = await until('the dead-letter queue', Infinity, () =>
    sdk.receiver!(deadLetterTopic(nameOf(prefix, 'dead')), `${prefix}-dead-letters`),
  );
  for (;;) {
    const [, messages = []] = await timed(() => receiver.receive());
    for (const { body } of messages) history.add({ op: 'dead-letter', id: contentOf(body).id });
    await timed(() => Promise.all(messages.map((message) => message.ack())));
    if (messages.length === 0) await sleep(PAUSE_MS);
  }
}

/** The final read: consumes a workload's topic from the start, in a new consumer group. */
export async function audit(
  { sdk, prefix, history, timeoutMs }: JobContext,
  workload: Workload,
): Promise<never> {
  const receiver = await until('a consumer to start', timeoutMs, () =>
    sdk.receiver!(nameOf(prefix, workload), auditGroupOf(prefix, workload)),
  );
  for (;;) {
    const [{ fromMs, toMs, error }, messages] = await timed(() => receiver.receive());
    if (messages === undefined) {
      process.stderr.write(`${workload}: ${error}\n`);
      await sleep(PAUSE_MS);
      continue;
    }
    if (messages.length === 0) history.add({ op: 'end', workload, fromMs, toMs });
    for (const { body, queue, offset } of messages) {
      if (queue !== null)
        history.add({ op: 'stored', workload, id: contentOf(body).id, queue, offset });
      else process.stderr.write(`${contentOf(body).id} was redelivered from a retry queue\n`);
    }
    await timed(() => Promise.all(messages.map((message) => message.ack())));
  }
}

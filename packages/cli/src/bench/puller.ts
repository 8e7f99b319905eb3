import { setTimeout as pause } from 'node:timers/promises';
import { statusToError } from '@raftmq/client/internal';
import { encodePullMessageRequest, filterType, type ReceivedMessage } from '@raftmq/protocol';
import { FAILURE_PAUSE_MS, type BenchTarget } from './target.js';

/**
 * Pulls the next messages of one queue.
 *
 * @throws MqError with the server's error code
 */
type Pull = (signal: AbortSignal) => Promise<readonly ReceivedMessage[]>;

/** Returns one pull function per queue of the topic, each starting at the first message. */
export function pullsOf(
  target: BenchTarget,
  topic: string,
  group: string,
  batchSize: number,
  pollMs: number,
): Pull[] {
  const { core } = target;
  return target.brokers(topic).flatMap(({ name: brokerName, addresses, queues }) =>
    Array.from({ length: queues }, (_, queueId): Pull => {
      const queue = {
        group: core.resource(group),
        topic: core.resource(topic),
        brokerName,
        queueId,
      };
      const wanted = {
        batchSize,
        filterType: filterType.TAG,
        filterExpression: '*',
        longPollingMs: pollMs,
      };
      let offset = 0;
      return async (signal) => {
        try {
          const request = encodePullMessageRequest({ ...queue, ...wanted, offset });
          const { status, messages, nextOffset } = await core.rpc.pull(
            addresses,
            request,
            pollMs,
            signal,
          );
          if (nextOffset === null) throw statusToError(status);
          offset = nextOffset;
          return messages;
        } catch (error) {
          if (!signal.aborted) await pause(FAILURE_PAUSE_MS);
          throw error;
        }
      };
    }),
  );
}

import { storedMessageId, storedQueueId, storedQueueOffset } from '@raftmq/protocol';
import { type LogOracle } from '../../model/log-oracle.js';
import { type World } from '../world.js';
import { type BrokerNode } from './client-network.js';

/** Checks that every ConsumeQueue of a node matches the committed log, offset by offset. */
export async function checkQueues(
  world: World,
  node: BrokerNode,
  oracle: LogOracle,
): Promise<void> {
  const { consumeQueues } = node.application!;
  const log = node.log!;
  for (const [topic, { queues }] of oracle.topics) {
    for (const [queueId, queue] of queues.entries()) {
      if (queue === undefined) continue;
      const where = `${topic}/${queueId} on n${node.id}`;
      if (consumeQueues.maxOffset(topic, queueId) !== queue.length) {
        world.violate(
          'offset-continuity',
          `${where} ends at ${consumeQueues.maxOffset(topic, queueId)}, not ${queue.length}`,
        );
      }
      for (let offset = consumeQueues.minOffset(topic, queueId); offset < queue.length; offset++) {
        const slice = consumeQueues.read(topic, queueId, offset, 1);
        const record = await log.readRecord(slice.positions[0]!, slice.sizesBytes[0]!);
        if (record === null) continue;
        const expected = queue[offset]!;
        if (
          slice.fromOffset !== offset ||
          storedMessageId(record) !== expected.messageId ||
          storedQueueOffset(record) !== offset ||
          storedQueueId(record) !== queueId
        ) {
          world.violate(
            'offset-continuity',
            `offset ${offset} of ${where} is ${storedMessageId(record)}, not ${expected.messageId}`,
          );
        }
      }
    }
  }
}

/**
 * The first queue id of lite topics. Leases, acks and receipt handles treat each lite topic as a
 * separate queue, although its messages are stored in a shared queue of the parent topic.
 */
export const LITE_QUEUE_ID_MIN = 0x10_0000;

export function isLiteQueueId(queueId: number): boolean {
  return queueId >= LITE_QUEUE_ID_MIN;
}

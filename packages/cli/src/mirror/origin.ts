/** The user property of a copy: `mirror/broker group/queue id/offset/message id`. */
export const ORIGIN_PROPERTY = 'raftmq-origin';

/** The position of a copy's original. */
export interface Origin {
  readonly brokerGroup: string;
  readonly queueId: number;
  readonly queueOffset: number;
}

export function encodeOrigin(mirror: string, messageId: string, origin: Origin): string {
  return `${mirror}/${origin.brokerGroup}/${origin.queueId}/${origin.queueOffset}/${messageId}`;
}

/** @returns null unless this mirror made the copy; inherited properties do not count */
export function decodeOrigin(mirror: string, messageId: string, text = ''): Origin | null {
  const [, brokerGroup = '', queueId, queueOffset] = text.split('/');
  const origin = { brokerGroup, queueId: Number(queueId), queueOffset: Number(queueOffset) };
  return encodeOrigin(mirror, messageId, origin) === text ? origin : null;
}

/** The user property of a copy: `mirror/broker group/queue id/offset/message id`. */
export const ORIGIN_PROPERTY = 'raftmq-origin';

/** Where the original of a copy lies. */
export interface Origin {
  readonly brokerGroup: string;
  readonly queueId: number;
  readonly queueOffset: number;
}

export function encodeOrigin(mirror: string, messageId: string, origin: Origin): string {
  return `${mirror}/${origin.brokerGroup}/${origin.queueId}/${origin.queueOffset}/${messageId}`;
}

/** @returns null when the message is no copy of this mirror; so is one that an application gave the properties of a copy */
export function decodeOrigin(mirror: string, messageId: string, text = ''): Origin | null {
  const [, brokerGroup = '', queueId, queueOffset] = text.split('/');
  const origin = { brokerGroup, queueId: Number(queueId), queueOffset: Number(queueOffset) };
  return encodeOrigin(mirror, messageId, origin) === text ? origin : null;
}

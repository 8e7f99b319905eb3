import { hash } from 'node:crypto';
import { COLD_ROWS } from '@raftmq/broker-store/schema';
import { type PublishMessage } from '../../messaging.js';

/** The hash suffix that follows the message id in a transaction id. */
const MARK = /~[0-9a-f]{8}$/;

/**
 * The transaction id of a half message: its message id plus a hash of its producer and content.
 *
 * Two producers may generate the same message id, and a decision carries only the transaction id,
 * so the hash keeps them apart. A duplicate send gets the same transaction id.
 */
export function transactionIdOf(message: PublishMessage, clientId: string): string {
  const { messageId, body, tag, keys, messageGroup, userProperties } = message;
  const fields = JSON.stringify([clientId, tag, keys, messageGroup, sortedByName(userProperties)]);
  return `${messageId}~${hash('md5', Buffer.concat([Buffer.from(fields), body]), 'hex').slice(0, 8)}`;
}

/** @param properties names and values in turn */
function sortedByName(properties: readonly string[]): string[] {
  const pairs: [string, string][] = [];
  for (let i = 0; i < properties.length; i += 2) pairs.push([properties[i]!, properties[i + 1]!]);
  return pairs.sort(([a], [b]) => Number(a > b) - Number(a < b)).flat();
}

/** The message id within a transaction id. A plain message id is returned unchanged. */
export function messageIdOf(transactionId: string): string {
  return transactionId.replace(MARK, '');
}

/** Key of the cold row with a transaction's outcome. */
export function outcomeKey(topic: string, transactionId: string): string {
  const mark = MARK.exec(transactionId)?.[0] ?? '';
  return `${outcomeKeyPrefix(transactionId)}${hash('md5', topic + mark, 'hex').slice(0, 16)}`;
}

/** The common key prefix of all outcomes for this message id, across topics and producers. */
export function outcomeKeyPrefix(transactionId: string): string {
  return COLD_ROWS.prefix('txn', hash('md5', messageIdOf(transactionId), 'hex'));
}

/** Whether it is the key of an outcome. */
export function isOutcomeKey(key: string): boolean {
  return /^txn\/[0-9a-f]{32}\/[0-9a-f]{16}$/.test(key);
}

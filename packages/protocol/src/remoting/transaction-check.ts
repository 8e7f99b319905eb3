import { encodeFrame } from '@raftmq/rpc';
import { storedMessageId, storedTopic } from '../stored/stored-fields.js';
import { requestCode } from './codes.js';

/**
 * Encodes a transaction check, which asks a remoting producer for the outcome.
 *
 * @param record the half message, in the stored layout
 * @param number identifies the half message; the producer's decision repeats it
 */
export function encodeTransactionCheck(record: Buffer, number: number): Buffer {
  const id = storedMessageId(record) ?? '';
  const fields = {
    topic: storedTopic(record),
    tranStateTableOffset: String(number),
    commitLogOffset: '0',
    msgId: id,
    transactionId: id,
  };
  return encodeFrame({ code: requestCode.CHECK_TRANSACTION_STATE, fields, body: record });
}

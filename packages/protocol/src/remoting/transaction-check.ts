import { encodeFrame } from '@raftmq/rpc';
import { storedMessageId, storedTopic } from '../stored/stored-fields.js';
import { requestCode } from './codes.js';

/**
 * The frame that asks a classic producer what became of a transaction.
 * @param record the half message, stored layout
 * @param number of the half message; the decision repeats it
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

import { type MqError } from '@raftmq/base';

/** What clients of both protocols are told instead of the text of a storage error. */
export const STORAGE_ERROR_MESSAGE = 'the broker could not access its storage; try again';

/**
 * Whether the broker's own storage failed. The text of such an error has file paths and advice for
 * the operator, and a retry succeeds after a repair or at the next leader.
 */
export function isStorageError({ code }: MqError): boolean {
  return code === 'LOG_CORRUPTED' || code === 'DISK_FAILED';
}

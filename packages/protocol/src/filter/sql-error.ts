import { MqError } from '@raftmq/base';

/**
 * The error for an invalid SQL92 expression.
 *
 * @param at the index of the first invalid character; -1 for the whole expression
 */
export function sqlError(what: string, at = -1): MqError {
  const where = at < 0 ? '' : `, at character ${at + 1}`;
  return new MqError('ILLEGAL_FILTER_EXPRESSION', `the SQL filter${where}: ${what}`);
}

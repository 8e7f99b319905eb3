import { count, ms, subject, type SettingsOf } from '@raftmq/base';
import { protocolLimits } from '@raftmq/protocol';

/** Settings for transactional messages. The leader's values apply. */
export const transactionSettings = subject('Transactional messages', {
  transactionCheckFirstMs: ms({
    default: 6_000,
    min: 0,
    max: protocolLimits.transactionRecoveryMsMax,
    scope: 'cluster',
    live: true,
    doc:
      'Time from storing a half message to its first transaction check, unless the message sets ' +
      'orphaned_transaction_recovery_duration.',
  }),
  transactionCheckIntervalMs: ms({
    default: 30_000,
    min: 100,
    max: 86_400_000,
    scope: 'cluster',
    live: true,
    doc: 'Time between two transaction checks of the same half message.',
  }),
  transactionCheckMax: count({
    default: 15,
    min: 1,
    max: 100_000,
    scope: 'cluster',
    live: true,
    doc:
      'Transaction checks of a half message before it is parked. Only checks that were sent to ' +
      'a producer count.',
  }),
  maxPendingTransactions: count({
    default: 100_000,
    min: 1,
    max: 10_000_000,
    scope: 'cluster',
    live: true,
    doc:
      'Maximum undecided half messages per broker group; each takes about half a KiB of memory. ' +
      'Further transactional sends fail with TOO_MANY_REQUESTS.',
  }),
  maxParkedTransactions: count({
    default: 100_000,
    min: 1,
    max: 10_000_000,
    scope: 'cluster',
    live: true,
    doc:
      'Parked half messages that a broker group holds in addition to maxPendingTransactions. ' +
      'Further ones are kept too, but count toward that limit.',
  }),
  transactionOutcomeMs: ms({
    advanced: true,
    default: 86_400_000,
    min: 1_000,
    max: 30 * 86_400_000,
    scope: 'cluster',
    doc: 'How long the outcome of a transaction is retained for queries and repeated decisions.',
  }),
  maxTransactionOutcomes: count({
    default: 1_000_000,
    min: 1,
    max: 100_000_000,
    scope: 'cluster',
    advanced: true,
    doc:
      'Maximum transaction outcomes that one broker group retains on disk. Beyond this limit, ' +
      'the oldest are deleted early.',
  }),
});

export type TransactionSettings = SettingsOf<typeof transactionSettings>;

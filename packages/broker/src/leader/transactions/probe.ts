import {
  Meter,
  counterMetrics,
  countersOf,
  gauge,
  withLabels,
  type ProbedMetric,
} from '@raftmq/base';
import { STATISTICS_WINDOWS } from '../common/statistics-windows.js';
import { COMMIT_BOUNDS_SECONDS, TopicCounts } from '../common/topic-counts.js';

/** The counters of transactional messages, and their metrics. */
const COUNTERS = {
  halvesStored: ['raftmq_transaction_half_messages_total', 'Half messages stored.'],
  halvesRepeated: [
    'raftmq_transaction_half_messages_repeated_total',
    'Duplicate half messages that were not stored.',
  ],
  halvesRefused: [
    'raftmq_transaction_half_messages_refused_total',
    'Half messages refused because too many wait for a decision.',
  ],
  decidedByCheck: [
    'raftmq_transaction_decided_by_check_total',
    'Transactions decided in response to a check.',
  ],
  decisionsRefused: [
    'raftmq_transaction_decisions_refused_total',
    'Decisions about unknown transactions, or contrary to the first one.',
  ],
  checksSent: ['raftmq_transaction_checks_total', 'Transaction checks sent to a producer.'],
  checksWithoutProducer: [
    'raftmq_transaction_checks_without_producer_total',
    'Times that a check was due and no producer of the topic was connected.',
  ],
  parked: ['raftmq_transaction_parked_total', 'Transactions parked after their last check.'],
  resumed: ['raftmq_transaction_resumed_total', 'Parked transactions resumed.'],
} as const;

/** The leader's counters for transactional messages. */
export interface TransactionProbe extends Record<keyof typeof COUNTERS, number> {
  /** The rate of `halvesStored`. */
  readonly storedRate: Meter;
  readonly committed: TopicCounts;
  readonly rolledBack: TopicCounts;
  /** See `BodyProbe`. */
  bodiesConverted: number;
  bodiesFailed: number;
}

export function createTransactionProbe(): TransactionProbe {
  return {
    ...countersOf(COUNTERS),
    storedRate: new Meter(STATISTICS_WINDOWS),
    committed: new TopicCounts(COMMIT_BOUNDS_SECONDS),
    rolledBack: new TopicCounts(),
    bodiesConverted: 0,
    bodiesFailed: 0,
  };
}

/** Only the leader counts and reports transactions, so the values add up over the cluster. */
export function transactionMetrics(
  transactions: { readonly probe: TransactionProbe; readonly parkedCount: number },
  isLeader: () => boolean,
  brokerGroup: string,
): ProbedMetric[] {
  const { probe } = transactions;
  return withLabels({ broker_group: brokerGroup }, [
    gauge('raftmq_transaction_parked', 'Transactions that wait for an operator.', () =>
      isLeader() ? [{ labels: {}, value: transactions.parkedCount }] : [],
    ),
    ...counterMetrics(COUNTERS, probe),
  ]);
}

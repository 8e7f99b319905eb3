import {
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type DeadLetterInfo,
  type ResetQueue,
  type TopicStatus,
  type TransactionMessage,
} from './model.js';

/* The messages of raftmq.admin.v1 that this package reads, as the generic codec shows them. */

export interface WireAdminResult {
  readonly code: number;
  readonly message: string;
}

interface WireTopic {
  readonly name: string;
  readonly type: string;
  readonly queues: number;
  readonly permission: number;
}

export interface WireListTopics {
  readonly result: WireAdminResult | null;
  readonly topics: readonly {
    readonly topic: WireTopic;
    readonly queues: TopicStatus['queues'];
  }[];
}

export interface WireGroup {
  readonly name: string;
  readonly fifo: boolean;
  readonly maxAttempts: number;
  readonly retryPolicy?: {
    readonly waitsMs: readonly number[];
    readonly initialMs: number;
    readonly maxMs: number;
    readonly multiplier: number;
  } | null;
  readonly consumeFrom: string;
  readonly consumeFromTimestampMs: number;
  readonly paused: boolean;
}

/** A consumer group for a PutGroup request. */
export function groupToWire(group: ConsumerGroupInfo): object {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom, consumeEnabled } = group;
  return {
    name,
    fifo,
    maxAttempts,
    ...(retryPolicy === undefined ? {} : { retryPolicy }),
    consumeFrom: consumeFrom?.kind ?? '',
    consumeFromTimestampMs: consumeFrom?.kind === 'timestamp' ? consumeFrom.timestampMs : 0,
    paused: consumeEnabled === false,
  };
}

/** Older brokers leave out what they do not know: it has its default then. */
export function groupFromWire(group: WireGroup): ConsumerGroupInfo {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom, consumeFromTimestampMs } = group;
  const waitsMs = retryPolicy?.waitsMs ?? [];
  return {
    name,
    fifo,
    maxAttempts,
    ...(retryPolicy === null || retryPolicy === undefined
      ? {}
      : {
          retryPolicy:
            waitsMs.length > 0
              ? { kind: 'list', waitsMs }
              : {
                  kind: 'exponential',
                  initialMs: retryPolicy.initialMs,
                  maxMs: retryPolicy.maxMs,
                  multiplier: retryPolicy.multiplier,
                },
        }),
    ...(consumeFrom === 'last' ? { consumeFrom: { kind: 'last' } } : {}),
    ...(consumeFrom === 'timestamp'
      ? { consumeFrom: { kind: 'timestamp', timestampMs: consumeFromTimestampMs } }
      : {}),
    ...(group.paused ? { consumeEnabled: false } : {}),
  };
}

export interface WireResetOffset {
  readonly result: WireAdminResult | null;
  readonly queues: readonly Omit<ResetQueue, 'brokerGroup'>[];
}

export interface WireListDeadLetters {
  readonly result: WireAdminResult | null;
  readonly letters: readonly Omit<DeadLetterInfo, 'brokerGroup'>[];
  readonly nextOffset: number;
  readonly endOffset: number;
}

export interface WireResendDeadLetters {
  readonly result: WireAdminResult | null;
  readonly outcomes: readonly {
    readonly queueOffset: number;
    readonly code: number;
    readonly message: string;
    readonly sent: boolean;
  }[];
}

export interface WireListGroups {
  readonly result: WireAdminResult | null;
  readonly groups: readonly {
    readonly group: WireGroup;
    readonly progress: ConsumerGroupStatus['progress'];
    readonly conflicts: ConsumerGroupStatus['conflicts'];
  }[];
}

export interface WireRaftStatus {
  readonly cluster: string;
  readonly group: string;
  readonly nodeId: number;
  readonly role: string;
  /** `none`, `log-unverified`, `lost-disk`; '' from an older replica. */
  readonly recovery: string;
  /** 0 = it takes over no state; also from an older replica. */
  readonly installedBytes: number;
  readonly term: number;
  readonly leaderId: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly digest: string;
  readonly voters: readonly number[];
  readonly replicas: readonly {
    readonly nodeId: number;
    readonly grpcAddress: string;
    readonly raftAddress: string;
  }[];
}

export interface WireBrokerGroups {
  readonly cluster: string;
  readonly groups: readonly {
    readonly name: string;
    readonly replicas: readonly { readonly nodeId: number; readonly grpcAddress: string }[];
  }[];
}

export interface WireTransactions {
  readonly result: WireAdminResult | null;
  readonly transactions: readonly {
    readonly transactionId: string;
    readonly topic: string;
    readonly state: string;
    readonly clientId: string;
    readonly bodySizeBytes: number;
    readonly storedAtMs: number;
    readonly checks: number;
    readonly nextCheckAtMs: number;
    readonly parkedAtMs: number;
    readonly decidedAtMs: number;
    readonly decidedByCheck: boolean;
    readonly message: TransactionMessage | null;
  }[];
}

export interface WireResumed {
  readonly result: WireAdminResult | null;
  readonly count: number;
}

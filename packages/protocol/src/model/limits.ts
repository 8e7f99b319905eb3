const KIB = 1024;
const MIB = 1024 * KIB;
const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;

/**
 * The limits that RocketMQ's gRPC protocol defines or that its clients rely on. "Ours" marks a
 * limit that RaftMQ adds. A broker may pass other values to {@link validateSendContent}.
 */
export const protocolLimits = {
  /** Largest body of one message, by default; see {@link largeMessageLimits}. */
  bodySizeBytesMax: 4 * MIB,
  /** User properties of one message. */
  userPropertiesMax: 128,
  /** UTF-8 bytes of property names and values, tag and keys of one message. */
  propertiesSizeBytesMax: 16 * KIB,
  /** All properties as stored, with separators. Their length field is a signed 16-bit number. */
  storedPropertiesSizeBytesMax: 32_767,
  /** A message group must be shorter than this, in UTF-8 bytes. */
  messageGroupSizeBytesEnd: 64,
  /** Ours: RocketMQ names no bound for ids. */
  messageIdSizeBytesMax: 255,
  /** Ours. */
  bornHostSizeBytesMax: 255,
  /** Ours. */
  traceContextSizeBytesMax: 4 * KIB,
  liteTopicSizeBytesMax: 64,
  /** The longest delay of a message; a broker may configure another. */
  delayMsMax: 40 * 24 * HOUR_MS,
  transactionRecoveryMsMax: HOUR_MS,
  /** Ours: messages in one SendMessage call of gRPC. The official SDKs send one. */
  messagesPerSendMax: 8192,
  /** Ours: delayed or transactional messages in one call, which are applied in one turn. */
  pendingMessagesPerSendMax: 1024,
  /** Ours: the stored size of those messages together, unless there is only one. */
  pendingSendSizeBytesMax: 8 * MIB,
  /** Ours: keys of one send call together, which every replica indexes before the next entry. */
  keysPerSendMax: 512 * KIB,
  /** Ours: bodies of one SendMessage call together; they become one entry of the log. */
  sendBodiesSizeBytesMax: 32 * MIB,
} as const;

/** The limits at the highest `maxMessageBytes`. Every stored message fits into a remoting frame. */
export const largeMessageLimits = {
  /** The frame limit of remoting clients, including the header. */
  frameBytesMax: 16 * MIB,
  /** A stored message. The rest of the frame is for the header and the properties of a delivery. */
  recordBytesMax: 16 * MIB - 16 * KIB,
  /** The rest of the record is for `retryGrowthBytes`, the properties and the fixed fields. */
  bodyBytesMax: 16 * MIB - 128 * KIB,
  /** A consumer that sends a failed message again compresses its body, which may make it larger. */
  retryGrowthBytes: 64 * KIB,
} as const;

/** The limits that a message is checked against. */
export type SendLimits = { readonly [K in keyof typeof protocolLimits]: number };

/** Lengths of names, in characters; names are ASCII. */
export const nameLimits = {
  topicLengthMax: 127,
  groupLengthMax: 120,
  filterLengthMax: 16 * KIB,
} as const;

/** Bounds of an SQL filter expression; RocketMQ names none. They bound what one message can cost. */
export const sqlFilterLimits = {
  /** Conditions, values and names in one expression. */
  nodesMax: 1_024,
  /** Parentheses inside parentheses. */
  depthMax: 64,
  /** Values of one IN list. */
  listLengthMax: 1_024,
  /** Different properties that one expression names. */
  propertiesMax: 64,
  /** Longer texts are no numbers. */
  numberLengthMax: 64,
  /** Compiled expressions that are kept for the next call. */
  compiledMax: 256,
} as const;

/** Limits of consuming calls. */
export const consumeLimits = {
  batchSizeMax: 32,
  /** Delivery attempts that a consumer group can allow per message; ours. */
  groupAttemptsMax: 10_000,
  /** Messages in one PullMessage response; ours. */
  pullBatchSizeMax: 1024,
  /** Entries of one AckMessage call; ours. */
  ackEntriesMax: 1024,
  /** A ReceiveMessage frame, unless one message alone is larger: several clients refuse more. */
  receiveFrameSizeBytesMax: 4 * MIB,
  /** ReceiveMessage without auto-renew. */
  receiveInvisibleMsMin: 10 * SECOND_MS,
  /** ChangeInvisibleDuration. */
  changeInvisibleMsMin: 0,
  invisibleMsMax: 12 * HOUR_MS,
  autoRenewInvisibleMs: MINUTE_MS,
  longPollingMsMax: 20 * SECOND_MS,
  /** Time reserved before the caller's deadline, so that the response arrives in time. */
  deadlineMarginMs: 300,
  /** The delay before an abandoned delivery becomes visible again. */
  abandonedVisibleAfterMs: SECOND_MS,
  /** Auto-renew scans at this interval, and renews when less than `renewAheadMs` is left. */
  renewScanMs: 5 * SECOND_MS,
  renewAheadMs: 10 * SECOND_MS,
  renewStepsMs: [1, 3, 5, 10, 30, 60].map((minutes) => minutes * MINUTE_MS) as readonly number[],
  renewTotalMsMax: 3 * HOUR_MS,
  /** Waiting long polls per (topic, group, queue), and per broker. */
  maxPollersPerQueue: 1024,
  maxPollers: 100_000,
} as const;

/** Ours: limits of the requests that a broker checks and applies in one turn of the event loop. */
export const clientLimits = {
  /** Consumer groups of one remoting heartbeat. The same limit applies to its producer groups. */
  heartbeatGroupsMax: 2_048,
  /** Subscriptions of all groups of one remoting heartbeat. */
  heartbeatSubscriptionsMax: 8_192,
  /** Queues of one LOCK_BATCH_MQ or UNLOCK_BATCH_MQ request. */
  lockedQueuesMax: 4_096,
  /** Topics or subscriptions in the Settings of a gRPC client. */
  settingsEntriesMax: 4_096,
  /** A request of the messaging service other than SendMessage and Telemetry. */
  requestSizeBytesMax: 4 * MIB,
} as const;

/** What the Settings reply carries, and how long clients are remembered. */
export const settingsDefaults = {
  producerMaxAttempts: 3,
  producerBackoff: { initialMs: 10, maxMs: SECOND_MS, multiplier: 2 },
  /** Retries of a group; deliveries are one more. */
  groupRetriesMax: 16,
  consumerExponentialBackoff: { initialMs: 5 * SECOND_MS, maxMs: 2 * HOUR_MS, multiplier: 2 },
  /** Delay before delivery n + 1 is entry n - 1; the last entry holds for all later ones. */
  consumerBackoffMs: [
    ...[1, 5, 10, 30].map((seconds) => seconds * SECOND_MS),
    ...[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20, 30].map((minutes) => minutes * MINUTE_MS),
    HOUR_MS,
    2 * HOUR_MS,
  ] as readonly number[],
  receiveBatchSize: 32,
  longPollingMs: 20 * SECOND_MS,
  liteSubscriptionQuota: 2000,
  clientExpiryMs: 120 * SECOND_MS,
} as const;

/** Ports and queues that a broker uses unless told otherwise. */
export const brokerDefaults = {
  grpcPort: 8081,
  remotingPort: 10_911,
  /** The VIP port is this much lower than the remoting port. */
  vipPortBelow: 2,
  inboundFrameSizeBytesMax: 130 * MIB,
  queuesPerTopic: 8,
} as const;

/** The limit on the queues of a topic in one broker group. */
export const TOPIC_QUEUES_MAX = 1_024;

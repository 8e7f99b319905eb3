// Generated from proto/ by `npm run generate:proto`. Do not edit.
export const enum AckMessageEntry { messageId = 10, receiptHandle = 18, liteTopic = 26, }
export const enum AckMessageRequest { group = 10, topic = 18, entries = 26, }
export const enum AckMessageResponse { status = 10, entries = 18, }
export const enum AckMessageResultEntry { messageId = 10, receiptHandle = 18, status = 26, }
export const enum Address { host = 10, port = 16, }
export const enum Assignment { messageQueue = 10, }
export const enum Broker { name = 10, id = 16, endpoints = 26, }
export const enum BundledCall { headers = 10, ageMs = 16, request = 26, }
export const enum BundledResult { index = 8, status = 16, content = 26, }
export const enum ChangeInvisibleDurationRequest { group = 10, topic = 18, receiptHandle = 26, invisibleDuration = 34, messageId = 42, liteTopic = 50, suspend = 56, }
export const enum ChangeInvisibleDurationResponse { status = 10, receiptHandle = 18, }
export const enum CustomizedBackoff { next = 10, }
export const enum DeadLetterQueue { topic = 10, messageId = 18, }
export const enum Digest { type = 8, checksum = 18, }
export const enum Duration { seconds = 8, nanos = 16, }
export const enum EndTransactionRequest { topic = 10, messageId = 18, transactionId = 26, resolution = 32, source = 40, traceContext = 50, }
export const enum EndTransactionResponse { status = 10, }
export const enum Endpoints { scheme = 8, addresses = 18, }
export const enum ExponentialBackoff { initial = 10, max = 18, multiplier = 29, }
export const enum FilterExpression { type = 8, expression = 18, }
export const enum ForwardCallsRequest { path = 10, calls = 18, }
export const enum ForwardCallsResponse { results = 10, }
export const enum ForwardMessageToDeadLetterQueueRequest { group = 10, topic = 18, receiptHandle = 26, messageId = 34, deliveryAttempt = 40, maxDeliveryAttempts = 48, liteTopic = 58, }
export const enum ForwardMessageToDeadLetterQueueResponse { status = 10, }
export const enum GetOffsetRequest { group = 10, messageQueue = 18, }
export const enum GetOffsetResponse { status = 10, offset = 16, }
export const enum HeartbeatRequest { group = 10, clientType = 16, }
export const enum HeartbeatResponse { status = 10, }
export const enum MapEntry { key = 10, value = 18, }
export const enum Message { topic = 10, userProperties = 18, systemProperties = 26, body = 34, }
export const enum MessageQueue { topic = 10, id = 16, permission = 24, broker = 34, acceptMessageTypes = 42, }
export const enum Metric { on = 8, endpoints = 18, }
export const enum NotifyClientTerminationRequest { group = 10, }
export const enum NotifyClientTerminationResponse { status = 10, }
export const enum NotifyUnsubscribeLiteCommand { liteTopic = 10, }
export const enum OffsetOption { policy = 8, offset = 16, tailN = 24, timestamp = 32, }
export const enum PrintThreadStackTraceCommand { nonce = 10, }
export const enum Publishing { topics = 10, maxBodySize = 16, validateMessageType = 24, }
export const enum PullMessageRequest { group = 10, messageQueue = 18, offset = 24, batchSize = 32, filterExpression = 42, longPollingTimeout = 50, }
export const enum PullMessageResponse { status = 10, message = 18, nextOffset = 24, }
export const enum QueryAssignmentRequest { topic = 10, group = 18, endpoints = 26, }
export const enum QueryAssignmentResponse { status = 10, assignments = 18, }
export const enum QueryOffsetRequest { messageQueue = 10, queryOffsetPolicy = 16, timestamp = 26, }
export const enum QueryOffsetResponse { status = 10, offset = 16, }
export const enum QueryRouteRequest { topic = 10, endpoints = 18, }
export const enum QueryRouteResponse { status = 10, messageQueues = 18, }
export const enum RecallMessageRequest { topic = 10, recallHandle = 18, }
export const enum RecallMessageResponse { status = 10, messageId = 18, }
export const enum ReceiveMessageRequest { group = 10, messageQueue = 18, filterExpression = 26, batchSize = 32, invisibleDuration = 42, autoRenew = 48, longPollingTimeout = 58, attemptId = 66, }
export const enum ReceiveMessageResponse { status = 10, message = 18, deliveryTimestamp = 26, }
export const enum ReconnectEndpointsCommand { nonce = 10, }
export const enum RecoverOrphanedTransactionCommand { message = 10, transactionId = 18, }
export const enum Resource { resourceNamespace = 10, name = 18, }
export const enum RetryPolicy { maxAttempts = 8, exponentialBackoff = 18, customizedBackoff = 26, }
export const enum SendMessageRequest { messages = 10, }
export const enum SendMessageResponse { status = 10, entries = 18, }
export const enum SendResultEntry { status = 10, messageId = 18, transactionId = 26, offset = 32, recallHandle = 42, }
export const enum Settings { clientType = 8, accessPoint = 18, backoffPolicy = 26, requestTimeout = 34, publishing = 42, subscription = 50, userAgent = 58, metric = 66, clientProperties = 74, }
export const enum Status { code = 8, message = 18, }
export const enum Subscription { group = 10, subscriptions = 18, fifo = 24, receiveBatchSize = 32, longPollingTimeout = 42, liteSubscriptionQuota = 48, maxLiteTopicSize = 56, }
export const enum SubscriptionEntry { topic = 10, expression = 18, }
export const enum SyncLiteSubscriptionRequest { action = 8, topic = 18, group = 26, liteTopicSet = 34, version = 40, offsetOption = 50, }
export const enum SyncLiteSubscriptionResponse { status = 10, }
export const enum SystemProperties { tag = 10, keys = 18, messageId = 26, bodyDigest = 34, bodyEncoding = 40, messageType = 48, bornTimestamp = 58, bornHost = 66, storeTimestamp = 74, storeHost = 82, deliveryTimestamp = 90, receiptHandle = 98, queueId = 104, queueOffset = 112, invisibleDuration = 122, deliveryAttempt = 128, messageGroup = 138, traceContext = 146, orphanedTransactionRecoveryDuration = 154, deadLetterQueue = 162, liteTopic = 170, priority = 176, }
export const enum TelemetryCommand { status = 10, settings = 18, threadStackTrace = 26, verifyMessageResult = 34, recoverOrphanedTransactionCommand = 42, printThreadStackTraceCommand = 50, verifyMessageCommand = 58, reconnectEndpointsCommand = 66, notifyUnsubscribeLiteCommand = 74, }
export const enum ThreadStackTrace { nonce = 10, threadStackTrace = 18, }
export const enum Timestamp { seconds = 8, nanos = 16, }
export const enum UA { language = 8, version = 18, platform = 26, hostname = 34, }
export const enum UpdateOffsetRequest { group = 10, messageQueue = 18, offset = 24, }
export const enum UpdateOffsetResponse { status = 10, }
export const enum VerifyMessageCommand { nonce = 10, message = 18, }
export const enum VerifyMessageResult { nonce = 10, }

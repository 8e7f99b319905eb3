import { keyRows, NETWORK_KEYS, type KeyRules } from './config-keys.js';

const { combined, setting, unneeded, fixed } = keyRows;

const SECOND_MS = 1_000;
const HOUR_MS = 3_600_000;

/**
 * Every broker key of RocketMQ 4.9.8 and 5.5.1. `mqbroker`, `raftmq config convert`,
 * `raftmq migrate plan`, the remoting requests that read and change settings, and the
 * reference page all use this table.
 */
export const BROKER_KEYS: KeyRules = new Map([
  ...NETWORK_KEYS,
  ...setting('brokerClusterName', 'cluster'),
  ...setting('brokerName', 'brokerGroup'),
  ...setting('brokerIP1', 'advertisedHost'),
  ...setting('brokerIP2', 'internalHost'),
  ...setting('namesrvAddr', 'namesrvAddr'),
  ...setting('storePathRootDir', 'dataDir'),
  ...setting('flushDiskType', 'flushDiskType'),
  ...setting('flushIntervalCommitLog', 'flushIntervalMs'),
  ...setting('mappedFileSizeCommitLog mapedFileSizeCommitLog', 'segmentSizeBytes'),
  ...setting('fileReservedTime', 'retentionMs', HOUR_MS),
  ...setting('deleteWhen', 'retentionHours'),
  ...setting('diskMaxUsedSpaceRatio', 'retentionDiskPercent'),
  ...setting('diskSpaceWarningLevelRatio', 'diskRefusePercent'),
  ...setting('maxMessageSize', 'maxMessageBytes'),
  ...setting('autoCreateTopicEnable', 'autoCreateTopic'),
  ...setting('autoCreateSubscriptionGroup', 'autoCreateGroup'),
  ...setting('defaultTopicQueueNums', 'autoCreateTopicQueues'),
  ...setting('transactionTimeOut', 'transactionCheckFirstMs'),
  ...setting('transactionCheckInterval', 'transactionCheckIntervalMs'),
  ...setting('transactionCheckMax', 'transactionCheckMax'),
  ...setting('messageDelayLevel', 'messageDelayLevel'),
  ...setting('timerMaxDelaySec', 'maxTimerDelayMs', SECOND_MS),
  ...setting('recallMessageEnable', 'recallEnable'),
  ...setting('defaultMessageRequestMode', 'defaultMessageRequestMode'),
  ...setting('maxTransferCountOnMessageInMemory', 'maxRemotingPullMessages'),
  ...setting('popPollingSize', 'maxPollersPerQueue'),
  ...setting('maxPopPollingSize', 'maxPollers'),
  ...setting('channelExpiredTimeout', 'clientExpiryMs'),
  ...setting('shutdownWaitTimeSeconds', 'shutdownTimeoutMs', SECOND_MS),
  ...setting('metricsPromExporterHost', 'metricsHost'),
  ...setting('slaveReadEnable', 'slaveReadEnable'),
  ...setting('slaveTimeout', 'slaveTimeoutMs'),
  ...setting('haMaxGapNotInSync haSlaveFallbehindMax', 'maxSlaveLagBytes'),
  ...combined(
    'brokerRole brokerId',
    'Set the settings of the same names. Not needed with DLedger, where the replicas elect their leader.',
  ),
  ...combined(
    'listenPort',
    'Sets `remotingPort`. Default: 10911. The broker also listens on this port minus 2, the VIP port.',
  ),
  ...combined(
    'haListenPort',
    'Sets `raftPort`. Default: `listenPort` plus 1. Not needed with DLedger.',
  ),
  ...combined(
    'enableDLegerCommitLog dLegerPeers dLegerSelfId',
    'Set `peers`, `nodeId` and `raftPort`.',
  ),
  ...combined('dLegerGroup', 'Sets `brokerGroup` if `brokerName` is absent.'),
  ...combined(
    'inSyncReplicas minInSyncReplicas',
    'With 2, a `SYNC_MASTER` confirms no send before it has a slave. Once it has one, it always waits for it, and DLedger waits for a majority. Larger values are refused.',
  ),
  ...combined(
    'storePathCommitLog storePathDLedgerCommitLog',
    'Not needed inside `storePathRootDir`. Refused elsewhere, because a broker has one data directory.',
  ),
  ...combined(
    'aclEnable authenticationEnabled authorizationEnabled',
    '`true` sets `accessControl` to `enforce`. Authentication without authorization, and the reverse, are refused.',
  ),
  ...combined('initAuthenticationUser', 'Sets `adminUser` and the password of that user.'),
  ...combined(
    'metricsExporterType metricsPromExporterPort',
    'With `PROM`, the port sets `metricsPort`. `DISABLE` is not needed, and other exporters are refused.',
  ),
  ...fixed(
    '6|7',
    'to stop sends to a running broker, use "raftmq cluster drain", or set brokerPermission=4 with "mqadmin updateBrokerConfig"',
    'brokerPermission',
  ),
  ...fixed(
    'false',
    'RaftMQ has no controller; for automatic failover with two copies, remove this key, set brokerRole and brokerId as for a master and its slave, and add a witness. See the guide "Fail over with two copies", or "raftmq witness --help"',
    'enableControllerMode',
  ),
  ...fixed(
    'false',
    'a slave never acts as the master; promote it with "raftmq raft promote", or run three replicas with enableDLegerCommitLog=true',
    'enableSlaveActingMaster enableRemoteEscape',
  ),
  ...fixed(
    'false',
    'RaftMQ has no broker container; start one mqbroker for each broker',
    'isBrokerContainer brokerContainer isInBrokerContainer inBrokerContainer',
  ),
  ...fixed(
    '',
    'RaftMQ has no preferred leader; move the leadership with "raftmq raft transfer"',
    'preferredLeaderId',
  ),
  ...fixed(
    'false',
    'RaftMQ has no light message queues; use lite topics',
    'enableLmq enableMultiDispatch',
  ),
  ...fixed(
    'false',
    'list the NameServers in namesrvAddr, where host names are allowed',
    'fetchNameSrvAddrByDnsLookup fetchNamesrvAddrByAddressServer',
  ),
  ...fixed(
    'false',
    'to keep clients from sending or consuming, use "raftmq acl deny"',
    'rejectTransactionMessage rejectPullConsumerEnable',
  ),
  ...fixed('0', 'to delay sends, start the broker later', 'startAcceptSendRequestTimeStamp'),
  ...fixed(
    'false',
    'RaftMQ does not suspend or throttle slow consumers; limit clients with "raftmq quota"',
    `disableConsumeIfConsumerReadSlowly coldDataFlowControlEnable coldCtrStrategyEnable
     enableNetWorkFlowControl`,
  ),
  ...fixed('false', 'RaftMQ does not limit the rate of replication', 'haFlowControlEnable'),
  ...fixed(
    'false',
    'RaftMQ cannot do this',
    `duplicationEnable useStaticSubscription timerStopEnqueue timerStopDequeue syncFromLastFile
     asyncLearner readUnCommitted`,
  ),
  ...fixed(
    'true',
    'this feature is always on',
    `longPollingEnable litePullMessageEnable timerWheelEnable messageIndexEnable
     clusterTopicEnable brokerTopicEnable notifyConsumerIdsChangedEnable serverLoadBalancerEnable
     validateSystemTopicWhenUpdateTopic`,
  ),
  ...fixed('127', 'a topic name has at most 127 characters', 'maxTopicLength'),
  ...fixed(
    'RMQ_SYS_TRACE_TOPIC',
    'create your trace topic with "raftmq topic create", and name it in the clients',
    'msgTraceTopicName',
  ),
  ...fixed(
    '',
    'RaftMQ has no store plugins; for tiered storage, set archiveBucket',
    'messageStorePlugIn',
  ),
  ...fixed('', 'a broker has one data directory, storePathRootDir', 'readOnlyCommitLogStorePaths'),
  ...fixed('0', 'RaftMQ has no filter servers; use SQL92 filters', 'filterServerNums'),
  ...fixed(
    '',
    'every request is checked; create a user for these clients with "raftmq user create"',
    'authenticationWhitelist authorizationWhitelist',
  ),
  ...fixed('false', 'import plain_acl.yml with "raftmq acl import"', 'migrateAuthFromV1Enabled'),
  ...fixed(
    'org\\.apache\\.rocketmq\\..*',
    'RaftMQ cannot load Java classes, and keeps users and ACLs itself',
    `authenticationProvider authenticationMetadataProvider authenticationStrategy
     authorizationProvider authorizationMetadataProvider authorizationStrategy`,
  ),
  ...unneeded(
    'this feature is always on',
    `enablePropertyFilter traceTopicEnable traceOn filterSupportRetry enableMixedMessageType
     storeReplyMessageEnable enableBroadcastOffsetStore useServerSideResetOffset
     enableRegisterProducer enableCreateSysGroup enableLiteEventMode`,
  ),
  ...unneeded(
    'brokers authenticate to each other with clusterSecretFile',
    'innerClientAuthenticationCredentials',
  ),
  ...unneeded(
    'users and ACLs are replicated, and every change applies at once',
    `configName clusterName authConfigPath userCacheMaxNum userCacheExpiredSecond
     userCacheRefreshSecond aclCacheMaxNum aclCacheExpiredSecond aclCacheRefreshSecond
     statefulAuthenticationCacheMaxNum statefulAuthenticationCacheExpiredSecond
     statefulAuthorizationCacheMaxNum statefulAuthorizationCacheExpiredSecond`,
  ),
  ...unneeded(
    'a slave finds its master at the NameServer, and replicates from the address in brokerIP2',
    'haMasterAddress',
  ),
  ...unneeded(
    'RaftMQ deletes consumed messages to free disk space, and unconsumed messages only with diskRetention=all',
    `cleanFileForciblyEnable diskSpaceCleanForciblyRatio logicalDiskSpaceCleanForciblyThreshold`,
  ),
  ...unneeded(
    'RaftMQ has no compaction topics, and refuses to create one',
    `compactionMappedFileSize compactionCqMappedFileSize compactionScheduleInternal
     compactionThreadNum enableCompaction maxOffsetMapSize`,
  ),
  ...unneeded(
    'RaftMQ has no light message queues',
    'enableLmqStats maxLmqConsumeQueueNum enableLmqQuota combineCQUseRocksdbForLmq',
  ),
  ...unneeded(
    'RaftMQ has no thread pools or request queues; limit clients with "raftmq quota"',
    `recoverConcurrently sendMessageThreadPoolNums putMessageFutureThreadPoolNums
     pullMessageThreadPoolNums litePullMessageThreadPoolNums ackMessageThreadPoolNums
     processReplyMessageThreadPoolNums queryMessageThreadPoolNums adminBrokerThreadPoolNums
     clientManageThreadPoolNums consumerManageThreadPoolNums loadBalanceProcessorThreadPoolNums
     heartbeatThreadPoolNums recoverThreadPoolNums endTransactionThreadPoolNums
     sendThreadPoolQueueCapacity putThreadPoolQueueCapacity pullThreadPoolQueueCapacity
     litePullThreadPoolQueueCapacity ackThreadPoolQueueCapacity replyThreadPoolQueueCapacity
     queryThreadPoolQueueCapacity clientManagerThreadPoolQueueCapacity
     consumerManagerThreadPoolQueueCapacity heartbeatThreadPoolQueueCapacity
     endTransactionPoolQueueCapacity adminBrokerThreadPoolQueueCapacity
     loadBalanceThreadPoolQueueCapacity highSpeedMode brokerFastFailureEnable
     waitTimeMillsInSendQueue waitTimeMillsInPullQueue waitTimeMillsInLitePullQueue
     waitTimeMillsInHeartbeatQueue waitTimeMillsInTransactionQueue waitTimeMillsInAckQueue
     waitTimeMillsInAdminBrokerQueue popReviveConcurrency transactionCheckRocksdbCoreThreads
     transactionCheckRocksdbMaxThreads transactionCheckRocksdbQueueCapacity asyncSendEnable
     lockInStrictMode timerGetMessageThreadNum timerPutMessageThreadNum
     timerReputServiceCorePoolSize timerReputServiceMaxPoolSize timerReputServiceQueueCapacity
     useReentrantLockWhenPutMessage debugLockEnable osPageCacheBusyTimeOutMills dispatchCqThreads
     dispatchFromSenderThread maxAsyncPutMessageRequests enableBuildConsumeQueueConcurrently
     batchDispatchRequestThreadPoolNums topicQueueLockNum spinLockCollisionRetreatOptimalDegree
     useABSLock batchDeleteSubscriptionGroupMaxRate batchDeleteTopicMaxRate`,
  ),
  ...unneeded(
    'RaftMQ always serves Prometheus metrics on metricsPort, and logs to stderr',
    `commercialBaseCount commercialSizePerMsg accountStatsEnable accountStatsPrintZeroValues
     maxStatsIdleTimeInMinutes regionId enablePopLog transactionMetricFlushInterval
     enableDetailStat autoDeleteUnusedStats isolateLogEnable metricsOtelCardinalityLimit
     metricsGrpcExporterTarget metricsGrpcExporterHeader metricGrpcExporterTimeOutInMills
     metricGrpcExporterIntervalInMills metricLoggingExporterIntervalInMills metricsLabel
     metricsExportBatchMaxDataPoints metricsInDelta enableRemotingMetrics
     enableMessageStoreMetrics enablePopMetrics enableConnectionMetrics enableTransactionMetrics
     enableStatsMetrics enableRequestMetrics enableLagAndDlqMetrics estimateAccumulation
     printChannelGroups printChannelGroupsMinNum enableLitePopLog liteLagLatencyCollectEnable
     liteLagLatencyMetricsEnable liteLagCountMetricsEnable liteLagLatencyTopK
     timerEnableCheckMetrics timerCheckMetricsWhen timerMetricSmallThreshold diskFallRecorded
     enableScheduleMessageStats sampleCountThreshold sampleSteps enableRocksDBLog
     commercialBigCount commercialEnable commercialTimerCount commercialTransCount
     metricsExportBatchMaxConcurrent metricsExportBatchSplitEnabled metricsExportOtelMemoryMode`,
  ),
  ...unneeded(
    'the Raft log replicates messages and metadata',
    `sendHeartbeatTimeoutMillis brokerHeartbeatInterval brokerNotActiveTimeoutMillis
     syncBrokerMemberGroupPeriod cleanOfflineBrokerInterval forwardTimeout skipPreOnline
     consumerOffsetUpdateVersionStep delayOffsetUpdateVersionStep controllerAddr
     fetchControllerAddrByDnsLookup syncBrokerMetadataPeriod checkSyncStateSetPeriod
     syncControllerMetadataPeriod controllerHeartBeatTimeoutMills brokerElectionPriority
     storePathEpochFile storePathBrokerIdentity haSendHeartbeatInterval haHousekeepingInterval
     haTransferBatchSize syncFlushTimeout putMessageTimeout offsetCheckInSlave enableBatchPush
     totalReplicas allAckInSyncStateSet enableAutoInSyncReplicas maxHaTransferByteInSecond
     haMaxTimeSlaveNotCatchup syncMasterFlushOffsetWhenStartup maxChecksumRange
     replicasPerDiskPartition maxSlaveResendLength isEnableBatchPush`,
  ),
  ...unneeded(
    'brokers register every change with the NameServers at once',
    `registerBrokerTimeoutMills compressedRegister forceRegister registerNameServerPeriod
     updateNameServerAddrPeriod loadBalancePollNameServerInterval compatibleWithOldNameSrv
     fetchNamesrvAddrInterval enableSingleTopicRegister enableSplitRegistration
     enableSplitMetadata splitMetadataSize splitRegistrationSize`,
  ),
  ...unneeded(
    'RaftMQ stores delayed messages and transactions differently; see their settings',
    `transactionOpMsgMaxSize transactionOpBatchInterval allowRecallWhenBrokerNotWriteable
     mappedFileSizeTimerLog timerPrecisionMs timerRollWindowSlot timerFlushIntervalMs
     timerEnableDisruptor timerInterceptDelayLevel timerWheelSnapshotFlush
     disappearTimeAfterStart timerSkipUnknownError timerWarmEnable timerEnableRetryUntilSuccess
     timerCongestNumEachSlot timerProgressLogIntervalMs timerWheelSnapshotIntervalMs
     timerRocksDBEnable timerRocksDBStopScan timerRocksDBPrecisionMs timerRocksDBRollMaxTps
     timerRocksDBTimeExpiredMaxTps timerRocksDBRollIntervalHours timerRocksDBRollRangeHours
     timerRecallToTimeWheelEnable timerRecallToTimelineEnable transRocksDBEnable
     transWriteOriginTransHalfEnable flushDelayOffsetInterval enableScheduleAsyncDeliver
     scheduleAsyncDeliverMaxPendingLimit scheduleAsyncDeliverMaxResendNum2Blocked
     timerColdDataCheckIntervalMs appendTopicForTimerDeleteKey maxDelayTime`,
  ),
  ...unneeded(
    'RaftMQ tracks consumers and deliveries differently; see the delivery settings',
    `flushConsumerOffsetInterval flushConsumerOffsetHistoryInterval shortPollingTimeMills
     consumerFallbehindThreshold enableCalcFilterBitMap expectConsumerNumUseFilter
     maxErrorRateOfBloomFilter filterDataCleanTimeSpan broadcastOffsetExpireSecond
     broadcastOffsetExpireMaxSecond popPollingMapSize popPollingMapExpireTimeSeconds
     reviveQueueNum reviveInterval reviveMaxSlow reviveScanTime enableSkipLongAwaitingAck
     reviveAckWaitMs enablePopBufferMerge popCkStayBufferTime popCkStayBufferTimeOut
     popCkMaxBufferSize popCkOffsetMaxQueueSize enablePopBatchAck
     popLongPollingForceNotifyInterval enableNotifyBeforePopCalculateLag
     enableNotifyAfterPopOrderLockRelease initPopOffsetByCheckMsgInMem
     retrieveMessageFromPopRetryTopicV1 enableRetryTopicV2 popFromRetryProbability
     popFromRetryProbabilityForPriority priorityOrderAsc popConsumerFSServiceInit
     popConsumerKVServiceLog popConsumerKVServiceInit popConsumerKVServiceEnable
     popReviveMaxReturnSizePerRead popReviveMaxAttemptTimes popReviveSkipIfGroupAbsent
     useSeparateRetryQueue realTimeNotifyConsumerChange useMessageFilterForNotification
     maxMessageFilterNumForNotification defaultPopShareQueueNum subscriptionExpiredTimeout
     usePIDColdCtrStrategy cgColdReadThreshold globalColdReadThreshold
     popResponseReturnActualRetryTopic popInflightMessageThreshold enablePopMessageThreshold
     enableFastChannelEventProcess skipWhenCKRePutReachMaxTimes appendAckAsync appendCkAsync
     clearRetryTopicWhenDeleteTopic liteEventCheckInterval liteTtlCheckInterval minLiteTTl
     liteSubscriptionCheckInterval liteSubscriptionCheckTimeoutMills
     persistConsumerOffsetIncrementally maxLiteSubscriptionCount maxClientEventCount
     liteEventFullDispatchDelayTime liteEventFullDispatchDelayTimeForWildcardGroup
     maxFilterMessageSize maxTransferBytesOnMessageInMemory
     maxTransferBytesOnMessageInDisk maxTransferCountOnMessageInDisk recheckReputOffsetFromCq
     pullBatchMaxMessageCount coldDataScanEnable liteEventCapacityCacheTtlMs
     popOrderLockTimerTickMs popOrderLockTimerTicksPerWheel popRocksdbBlockCacheSize
     popRocksdbWriteBufferSize`,
  ),
  ...unneeded(
    'RaftMQ has its own storage engine, in one data directory',
    `brokerConfigPath transferMsgByHeap configManagerVersion useSingleRocksDBForAllConfigs
     commitLogRecoverMaxNum indexRocksDBEnable maxRocksDBIndexQueryDays indexFileWriteEnable
     indexFileReadEnable storeType iteratorWhenUseRocksdbConsumeQueue mappedFileSizeConsumeQueue
     enableConsumeQueueExt mappedFileSizeConsumeQueueExt mapperFileSizeBatchConsumeQueue
     bitMapLengthConsumeQueueExt commitIntervalCommitLog maxRecoveryCommitlogFiles
     flushCommitLogTimed flushIntervalConsumeQueue cleanResourceInterval
     deleteCommitLogFilesInterval deleteConsumeQueueFilesInterval
     destroyMapedFileIntervalForcibly redeleteHangedFileInterval deleteFileBatchMax
     putMsgIndexHightWater checkCRCOnRecover checkCommitLogOffsetOnRecover
     flushCommitLogLeastPages commitCommitLogLeastPages flushLeastPagesWhenWarmMapedFile
     flushConsumeQueueLeastPages flushCommitLogThoroughInterval commitCommitLogThoroughInterval
     flushConsumeQueueThoroughInterval accessMessageInMemoryMaxRatio maxHashSlotNum maxIndexNum
     maxMsgsNumBatch messageIndexSafe warmMapedFileEnable defaultQueryMaxNum
     transientStorePoolEnable transientStorePoolSize fastFailIfNoBufferInStorePool
     writeWithoutMmap maxBatchDeleteFilesNum dispatchCqCacheNum enableAsyncReput
     autoMessageVersionOnTopicLen enableRunningFlagsInFlush enabledAppendPropCRC
     forceVerifyPropCRC travelCqFileNumWhenGetMessage correctLogicMinOffsetSleepInterval
     correctLogicMinOffsetForceInterval mappedFileSwapEnable commitLogForceSwapMapInterval
     commitLogSwapMapInterval commitLogSwapMapReserveFileNum logicQueueForceSwapMapInterval
     logicQueueSwapMapInterval cleanSwapedMapInterval logicQueueSwapMapReserveFileNum
     searchBcqByCacheEnable wakeCommitWhenPutMessage wakeFlushWhenPutMessage
     enableCleanExpiredOffset maxConsumeQueueScan dataReadAheadEnable
     accessMessageInMemoryHotRatio cleanRocksDBDirtyCQIntervalMin statRocksDBCQIntervalSec
     memTableFlushIntervalMs realTimePersistRocksDBConfig putConsumeQueueDataByFileChannel
     rocksdbCQDoubleWriteEnable combineCQLoadingCQTypes combineCQPreferCQType
     combineAssignOffsetCQType combineCQEnableCheckSelf combineCQMaxExtraSearchCommitLogFiles
     bottomMostCompressionTypeForConsumeQueueStore rocksdbCompressionType
     rocksdbFlushWalFrequency rocksdbWalFileRollingThreshold enableAcceleratedRecovery
     sharedByteBufferNum useSeparateStorePathForRocksdbCQ
     enableLogConsumeQueueRepeatedlyBuildWhenRecover mapedFileSizeConsumeQueue
     storePathConsumeQueue storePathIndex storeCheckpoint abortFile
     correctMinOffsetMadviseEnable maxCheckMessageReuseBufferSize
     rocksdbCQSelectiveDoubleWriteEnable rocksdbMaxSizeAmplificationPercent`,
  ),
]);

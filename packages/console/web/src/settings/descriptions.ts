/** By setting. The brokers report the English descriptions. A test checks that no setting is missing. */
export const CHINESE_DESCRIPTIONS: Readonly<Record<string, string>> = {
  cluster: '集群名称。数据目录和所有副本必须使用同一名称。',
  brokerGroup: 'Broker 组的名称，即客户端看到的 Broker 名称。组内副本共享一份日志。',
  groups:
    '本进程为多少个 Broker 组运行副本，每组一个线程。每增加一组，所有端口加 100，并使用 dataDir 下单独的子目录。',
  nodeId: '本副本在组内的编号，与 peers 中的一致。',
  brokerId: '主从模式下，0 为主节点，大于 0 为从节点。新数据目录以它代替 nodeId。',
  peers:
    'Broker 组的初始副本（含本副本）：id@raftHost:raftPort@grpcHost:grpcPort。列出 1、3 或 5 个，或 2 个加一个见证节点（id@host:port@witness），各副本须一致。留空表示单副本。成员变更后以日志中的成员为准，此列表仅用于查找成员的地址。',
  join: '数据目录为空时不创建新组，而是等待加入现有的组，此时 peers 仅用于查找成员的地址。成员变更后，所有副本都应保持开启。',
  autoMembership:
    '用于 Helm Chart：nodeId 仅表示在 peers 中的位置，节点 ID 取自数据目录或其他副本。被移除的副本会删除自己的数据，之后可重新加入。',
  dataDir: '本副本的数据目录。同一时间只能由一个进程使用。',
  initialFormatVersion:
    '新集群的格式版本。如需回退到旧版 RaftMQ，请设置较低的版本。不影响现有集群。',
  machineName: '本副本所在的机器或 Kubernetes 节点。Leader 会在设置了此项的副本间自动均衡。',
  zone: 'machineName 所在的可用区。在机器保持均衡的前提下，Leader 会分散到各可用区。',
  leaderBalanceIntervalMs: '检查是否应将 Leader 转移到 Leader 较少的机器的平均间隔。0 表示不检查。',
  bootIdFile:
    '保存机器启动 ID 的文件，留空则从操作系统获取。使用 ASYNC_FLUSH 时，未正常停止且发现启动 ID 变化的副本须先追平日志，其投票才有效。',
  joinAlone:
    '集群的其他 Broker 组永久丢失后，用此项启动新组一次，使其在没有原有主题和消费者分组的情况下提供服务。',
  stableInodes:
    '仅当数据卷每次挂载都会为文件分配新的 inode（如某些 FUSE 文件系统）时才设为 false。此后副本无法发现其数据目录是副本拷贝，因此切勿用旧的拷贝启动它。',
  host: '所有端口的监听地址。',
  internalHost:
    '其他 Broker 和集群网络内的客户端访问本副本所用的主机，peers 中已列出时以其为准。留空时，若 advertisedHost 是域名或本机地址则取它，否则依次取监听地址、本机第一个 IPv4 地址。',
  advertisedHost:
    '客户端访问本副本所用的主机。留空时依次取 peers 中的 gRPC 主机、监听地址、本机第一个 IPv4 地址。',
  advertisedPort: '客户端访问本副本所用的端口。0 表示取 peers 中的 gRPC 端口，否则取 grpcPort。',
  floatingAddress:
    '由 keepalived 在该 Broker 组的主机之间迁移的 IP 地址。Remoting 客户端将其用作 Master，故障后只暂停数秒。所有副本必须相同。',
  routeAddress:
    '各 Broker 组的负载均衡器或 Service，{group} 代表组名：gRPC 客户端用 host:port，Remoting 客户端和 mqadmin 用 remoting://host:port。对应协议的路由以它代替副本地址。所有 Broker 须一致。',
  grpcPort: '用于 gRPC 客户端、管理和转发的端口。0 表示任意端口。',
  remotingPort:
    '向 Remoting（4.x）客户端公布的端口。为 0 时，若 gRPC 端口为 8081 且未设置 advertisedPort，则为 10911，否则为 gRPC 端口。',
  adminPort: '仅在此端口提供管理 API，以便用防火墙隔离客户端。0 表示使用客户端端口。',
  vipChannel:
    'Remoting 使用独立端口时，同时监听该端口减 2 的端口，供 4.5.1 之前的客户端和 Dashboard 使用。',
  raftPort: '供组内其他副本连接的端口。0 表示任意端口。',
  metricsPort:
    '/metrics、/livez 和 /readyz 的 HTTP 端口。0 表示任意端口；未设置时为 5557 或下一个空闲端口。',
  metricsHost: '指标端口的监听地址。留空表示与 host 相同。',
  namesrvAddr: '要注册到的 NameServer（host:port）。留空时，客户端须直接使用 Broker 地址。',
  defaultMessageRequestMode:
    'clientRebalance=false 的 Remoting Push 消费者的消费模式：PULL 将每个队列分配给一个消费者，POP 共享所有队列。',
  remotingSendTimeoutMs:
    'Remoting 生产者等待发送结果的时长，即它们的 sendMsgTimeout。值越大，Broker 在拒绝之前可吸收的突发越长。',
  maxRemotingPullMessages:
    '一次 Remoting 拉取最多返回的消息数。与消费者的 pullBatchSize 一起调大可提高吞吐量。',
  slaveReadEnable: '让严重落后的 Remoting 消费者从 Follower 或从节点读取消息。',
  slaveReadLagBytes: '开启 slaveReadEnable 时，下一条消息距日志末尾超过此值的消费者视为严重落后。',
  tlsMode:
    '所有端口接受的连接：disabled 仅明文，permissive 为 TLS 和明文，enforcing 仅 TLS（Broker 还需要节点证书）。',
  tlsMetricsMode: '为 /metrics 覆盖 tlsMode。/livez 和 /readyz 始终接受明文。',
  tlsCertFile:
    '本节点的 PEM 证书及中间证书。TLS 文件变更后 10 秒内重新加载。留空表示使用自签名证书。',
  tlsKeyFile: '与 tlsCertFile 对应的 PEM 私钥。',
  tlsClusterCaFile: '为 Broker 和 NameServer 签发证书的 CA 的 PEM 证书。节点间双向 TLS 需要此项。',
  tlsClusterNames:
    '只有 Broker 和 NameServer 的证书才具有的主体备用名称（SAN），节点证书须包含其一。开头的“*.”匹配一级域名。',
  tlsOutgoing: '使用双向 TLS 连接其他 Broker 和 NameServer。tlsMode=enforcing 时始终开启。',
  tlsClientAuth: 'TLS 客户端证书：none 忽略，optional 提供时验证，required 必须提供。',
  tlsClientCaFile: '签发客户端证书的 CA 的 PEM 证书。tlsClientAuth 不为 none 时必填。',
  autoCreateTopic: '客户端查询路由或发送消息时，自动创建不存在的主题。',
  autoCreateTopicQueues: '自动创建的主题在每个 Broker 组上的队列数。',
  memoryLimitBytes:
    '进程的内存上限；0 表示容器或机器的上限。每个 Broker 组至少需要 512MiB。低于 1GiB 时，缓存和 maxSendDedupEntries 的默认值按比例缩小。接近上限时，发送返回 TOO_MANY_REQUESTS。',
  diskWarnPercent:
    '磁盘使用率超过此百分比时，Broker 通过日志、raftmq doctor 和指标 raftmq_disk_filling 发出警告。',
  diskRefusePercent:
    '磁盘使用率超过此百分比时拒绝发送，副本变为未就绪。因堆积而占满磁盘的主题会提前 5 个百分点被拒绝。',
  archiveFetchBytesPerSecond: '新建或重建的副本获取缺失归档文件的最大速率。新文件和修复不受限制。',
  archiveAfterMs: '消息存储多久后从 CommitLog 移入压缩的归档文件。磁盘将满时会提前。',
  retentionHours:
    '每天在哪些小时（本地时间）删除超过 retentionMs 的消息，如 04 或 02;14。留空表示随时删除。',
  archiveBucket:
    '较旧归档文件的存放位置：s3://BUCKET/PREFIX。留空表示存放在副本的磁盘上。端点和凭证使用与备份相同的环境变量。',
  localRetentionMs:
    '设置 archiveBucket 后，归档消息存储多久后从磁盘移入存储桶。磁盘将满时提前，文件较小时推迟。',
  diskRetention:
    '为释放磁盘空间而提前删除哪些消息。consumed：超过 retentionDiskPercent 时，删除所有分组都已消费的消息。all：从低于 diskRefusePercent 5 个百分点起，还删除最大堆积中最旧的消息。off：不删除。',
  retentionDiskPercent:
    '磁盘使用率达到此百分比时开始释放空间：应用 diskRetention，忽略 retentionHours，且不再为不可达的副本保留文件。生效值至多为 diskRefusePercent 减 1。',
  diskCheckIntervalMs: '检查磁盘使用率的间隔。剩余空间较少时会缩短。',
  maxScrubBytesPerSecond:
    '副本在后台查找并修复损坏时每秒最多读取的字节数。0 表示仅在运行“raftmq raft scrub”时校验。',
  scrubIntervalMs: '两次后台校验开始时间的间隔。读取会分散在这段时间内。',
  absentReplicaMs: 'Leader 为不可达的副本保留旧日志文件的时长。更晚恢复的副本需安装快照。',
  absentReplicaBytes:
    '日志超过此大小时，不再为不可达的副本保留旧文件，不论 absentReplicaMs 为何值。',
  maxReadyLagEntries: '落后已提交日志超过此条目数的副本视为未就绪。',
  maxMessageBytes:
    '发送的消息体或整个 Remoting 批次的最大大小。超过时返回 MESSAGE_BODY_TOO_LARGE。',
  maxReceiveFrameBytes: '请求的最大大小。更大的请求在缓冲之前即被拒绝。',
  maxConnections: '客户端连接数上限，单个地址最多占四分之三。超出的连接会被关闭。',
  maxClients: '已注册的 gRPC 和 Remoting 客户端数上限。超出时返回 TOO_MANY_REQUESTS。',
  maxClientStreams: '每个客户端在本副本上的 Telemetry 流数上限。超出时关闭最旧的流。',
  maxSettingsBytes: 'Telemetry 流中单条命令的最大大小。超过时结束该流。',
  maxSettingsPerMinute: '单个 Telemetry 流每分钟的 Settings 命令数上限。超过时结束该流。',
  forwardHoldMs: '请求在自身截止时间内等待可达 Leader 的最长时间。',
  maxInflightForwards: '正在转发或等待 Leader 的请求数上限。超出时返回 TOO_MANY_REQUESTS。',
  maxRequestTimeoutMs: '请求超时的上限，也是未指定截止时间的请求的超时。',
  routeCacheMs: 'NameServer 路由缓存多久后刷新。',
  shutdownTimeoutMs: '优雅关闭的最长时间。届时未完成的操作会被中止。',
  maxStopWaitMs:
    '收到 SIGTERM 后，若停止本副本会使 Broker 组失去多数派，最多继续服务这么久。再次收到信号则立即退出。',
  maxDrainMs:
    '收到 SIGTERM 并退出路由后，为仍连接的 Remoting 客户端继续转发的最长时间。应大于其 pollNameServerInterval。',
  handoverTimeoutMs: '优雅关闭时转移 Leader 的最长时间。',
  logLevel: '写入 stderr 的日志的最低级别。',
  logFormat: '日志格式：纯文本，或每行一个 JSON 对象。',
  clusterSecretFile:
    'Broker 间认证所用密钥的文件：至少 32 个字符，所有 Broker 和 NameServer 须一致。轮换时第二行为另一个可接受的密钥。留空时，任何能访问端口的主机都能冒充 Broker。',
  trustUnsignedBrokers:
    '即使设置了 clusterSecretFile，也接受没有有效签名的 Broker 调用。仅在为运行中的集群首次添加密钥时使用。',
  trustedProxies:
    '发送 PROXY 协议头的负载均衡器的 IP 地址或 CIDR 网段。其他来源的协议头会被忽略并记录。',
  accessControl:
    '客户端的认证与授权。off：忽略凭证。audit：处理所有请求，并记录 enforce 会拒绝的请求。enforce：拒绝没有有效凭证和权限的请求。后两者需要 clusterSecretFile。',
  allowAnonymous:
    '即使 host 不是回环地址，也允许在 accessControl 为 off 或 audit 时启动。此时任何能访问端口的主机都能读取和修改所有内容。',
  unauthenticatedTimeoutMs: 'accessControl=enforce 时，未通过认证的连接在此时间后关闭。',
  auditLogFile: '除日志输出外，以 JSON 行追加审计事件的文件，可通过重命名轮转。留空表示不写文件。',
  adminUser: '第一个超级用户的名称。若从未有过同名用户，由 Leader 创建。',
  adminPasswordFile:
    '首行为 adminUser 密码的文件，也可改用变量 RAFTMQ_ADMIN_PASSWORD。两者都没有时，开启访问控制的集群会生成密码并打印一次。',
  resetAdmin:
    '用于密码或集群密钥丢失后的恢复：本 Broker 首次成为 Leader 时，将 adminUser 重置为使用所配置密码的已启用超级用户。之后请关闭。',
  revealPasswords:
    '超级用户通过 Remoting 读取用户时包含密码。“mqadmin copyUser”和 Dashboard 的 acl 登录模式需要此项。',
  segmentSizeBytes:
    'CommitLog 滚动到新段文件的大小。达到磁盘的 1/32、retentionBytes 的 1/8 或 archiveAfterMs 的一半时会提前滚动。',
  flushDiskType:
    'SYNC_FLUSH 在 fdatasync 之后确认。ASYNC_FLUSH 在多数副本写入页缓存后确认；多数副本断电时，可能丢失最近 flushIntervalMs 内的消息。',
  flushIntervalMs:
    '使用 ASYNC_FLUSH 时，数据写入后到刷盘的最长时间。两种模式下，也是空闲多久后更新持久化标记。',
  flushBytes: '使用 ASYNC_FLUSH 时，未刷盘的数据达到此字节数即提前刷盘。',
  cacheBytes: '最近日志条目的缓存大小。',
  retentionMs: '消息的保留时长，到期后无论是否已消费都会删除。主题自己的保留时长优先。',
  retentionBytes:
    'Broker 组的消息总大小（压缩前）超过此值时，删除最旧的消息。保留时长大于 retentionMs 的主题除外。0 表示不限。',
  autoCreateGroup: '消费者首次使用消费者分组时自动创建该分组。',
  maxAutoCreatedGroups: '消费者分组达到此数量后停止自动创建，以防客户端不断生成分组名。',
  maxTopics:
    '每个 Broker 组的主题数上限，含重试和死信主题。NameServer 的 maxTopics 更低时以其为准。达到 90% 时停止自动创建。',
  groupMaxAttempts: '自动创建的消费者分组中，消息进入死信队列前的投递次数。',
  groupConsumeFrom:
    '自动创建的消费者分组从主题的第一条消息开始，还是从最后一条之后开始。RocketMQ 的 gRPC 客户端预期前者。',
  maxOpenMessages:
    '每个消费者分组在每个队列上的未确认消息数上限。达到上限时，接收返回 TOO_MANY_REQUESTS。也限制等待其他订阅的成员的消息数。',
  maxPollersPerQueue:
    '每个主题、消费者分组和队列上等待中的长轮询数上限。超出时返回 TOO_MANY_REQUESTS。',
  maxPollers: '本 Broker 上等待中的长轮询数上限。超出时返回 TOO_MANY_REQUESTS。',
  queueLockWaitMs: '非长轮询的接收请求等待被其他投递锁定的队列的时长。',
  pulledQueueHoldMs:
    '在混用两种协议的分组中，队列多久没有 Remoting 拉取或位点提交后交给 gRPC 消费者。应大于 5 秒的提交间隔，否则会重复投递。',
  clientExpiryMs: '客户端静默多久后视为已断开，其自动续期的消息重新可见。',
  renewUnseenMs:
    '对于客户端可能未收到的消息，新 Leader 在投递后继续续期的时长。处理时间更长的客户端会收到重复消息。',
  maxLiteTopics: '每个 LITE 类型主题的轻量主题数上限。超出时返回 LITE_TOPIC_QUOTA_EXCEEDED。',
  maxLiteSubscriptions:
    '单个客户端可订阅的轻量主题数上限。超出时返回 LITE_SUBSCRIPTION_QUOTA_EXCEEDED。',
  liteTopicIdleMs:
    '没有订阅者和未读消息的轻量主题空闲多久后连同消费位点一起删除。主题属性 lite.topic.expiration 优先。',
  transactionCheckFirstMs:
    '从存储半消息到首次事务回查的时间。消息的 orphaned_transaction_recovery_duration 优先。',
  transactionCheckIntervalMs: '同一条半消息两次事务回查的间隔。',
  transactionCheckMax: '半消息被挂起前的事务回查次数。只计已发给生产者的回查。',
  maxPendingTransactions:
    '每个 Broker 组未决半消息数上限，每条约占 0.5 KiB 内存。超出时返回 TOO_MANY_REQUESTS。',
  maxParkedTransactions:
    '在 maxPendingTransactions 之外可容纳的已挂起半消息数。超出的部分仍会保留，但计入该上限。',
  transactionOutcomeMs: '事务结果的保留时长，用于查询和重复的提交或回滚。',
  maxTransactionOutcomes: '每个 Broker 组在磁盘上保留的事务结果数上限。超出时提前删除最旧的。',
  maxTimerDelayMs: '定时消息的最大延迟。超过时返回 ILLEGAL_DELIVERY_TIME。',
  maxTimers:
    '每个 Broker 组未到期的定时消息数上限，这些消息存于磁盘。超出时返回 TOO_MANY_REQUESTS。',
  maxLoadedTimers: 'Leader 在内存中保存的定时消息数上限。值越小，大量消息同时到期时读盘越多。',
  maxLoadedTimerBytes: 'Leader 在内存中保存的定时消息的总大小上限。',
  recallEnable: '允许生产者在投递时间之前撤回定时消息。',
  messageDelayLevel:
    'Remoting 生产者的延迟级别 1、2、3……对应的延迟，单位为 s、m、h 或 d，以空格分隔。级别 0 不延迟，超出的级别使用最后一个值。',
  checkpointIntervalMs: '状态检查点的间隔。间隔越长，重启时重放的日志越多。',
  checkpointLogBytes: '应用的日志达到此字节数即提前写检查点，以限制重启时间。',
  maxCheckpointRows: '未保存的行达到此数量即提前写检查点，以限制所需内存。',
  stateFlushIntervalMs: '检查点刷盘的间隔。间隔越长，需保留的日志越多。',
  sendDedupWindowMs: '去重窗口：此时间内重复发送的消息只存储一次。0 表示关闭去重。',
  maxSendDedupEntries:
    '去重窗口中的消息 ID 数上限，向上取整为 2 的幂，每个占 42 字节。0 表示关闭去重。',
  sendDedupRebuildBytes: '启动时为重建去重窗口最多读取的日志字节数。重启后无法识别更早消息的重复。',
  maxQueryMessages: '按 ID 或 Key 查询时，一次响应的消息数上限。Key 的其余匹配项在下一页返回。',
  maxQueryResponseBytes: '一次查询响应中消息的总大小上限。其余留到下一页；至少返回一条消息。',
  maxTraceScanBytes: '一次消息轨迹调用最多读取的日志字节数。更长的轨迹在下次调用中继续。',
  maxQueries: '并发的消息查询和轨迹查询数上限。超出时返回 TOO_MANY_REQUESTS。',
  brokerRole:
    '何时确认发送。SYNC_DOUBLE_WRITE：多数副本存储后。ASYNC：Leader 存储后，Leader 故障可能丢失已确认的消息。其他值为主从模式：SYNC_MASTER 等待 SLAVE，ASYNC_MASTER 不等待。',
  requireSlave:
    '从未有过从节点的 SYNC_MASTER 是否返回 SLAVE_NOT_AVAILABLE。broker.conf 中的 inSyncReplicas=2 会开启此项。',
  minInSyncReplicas:
    '用于带见证节点的 Broker 组。1：一个副本宕机时，另一个副本以一份数据确认发送；2：此时拒绝发送。',
  slaveTimeoutMs: 'SYNC_MASTER 等待从节点多久后返回 FLUSH_SLAVE_TIMEOUT。',
  maxSlaveLagBytes: '从节点落后超过此值时，SYNC_MASTER 不再等待，直接返回 SLAVE_NOT_AVAILABLE。',
  maxAsyncLagMs:
    'brokerRole 为 ASYNC 时的最大复制延迟，超过时发送会等待。Leader 故障最多丢失这段时间内的消息。',
  electionTimeoutMs:
    'Follower 与 Leader 失联达此时间的 1 至 2 倍后发起选举；Leader 与多数副本失联达 0.9 倍后退位。停顿或网络缓慢引发选举时请调大。连接断开会立即触发选举。',
};

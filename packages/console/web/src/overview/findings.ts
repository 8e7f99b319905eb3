/* Health findings in the user's language, from their codes and parameters. */
import type { Finding, FindingCode } from '@raftmq/client';
import { t as access } from '../access/texts.js';
import { defineTexts, format, links, parseDuration, type PageLink } from '../ui/index.js';

type Texts = Record<FindingCode, readonly [string, string]>;

const WAIT = [
  'Wait, and stop no other replica meanwhile.',
  '请等待，期间不要停止其他副本。',
] as const;
const FREE_SPACE = [
  'Enlarge the disk, or consume or purge the oldest messages. To delete them even if they are unconsumed, set diskRetention to all. If the disk lacks inodes, delete small files of other programs instead.',
  '请扩容磁盘，或消费、清除最早的消息。如需连同未消费的消息一起删除，请将 diskRetention 设为 all。如果缺少的是 inode，请改为删除其他程序的小文件。',
] as const;
const CATCH_UP = [
  'Enlarge the disk, or let the consumers catch up, so that retention can free space.',
  '请扩容磁盘，或让消费者追上进度，以便保留策略释放空间。',
] as const;
const FEWER_TOPICS = [
  'Delete unused topics and consumer groups, or raise maxTopics on the NameServers and brokers.',
  '请删除不再使用的主题和消费者分组，或调高 NameServer 和 Broker 的 maxTopics。',
] as const;
const KEEP_OTHERS = [
  'Keep the other replicas of the broker group running, and start those that are down.',
  '请保持该 Broker 组的其他副本运行，并启动已停止的副本。',
] as const;
const CHECK_DISK = [
  'Check the kernel log and the health of the disk, and replace it if this recurs.',
  '请检查内核日志和磁盘的健康状况；如果再次发生，请更换磁盘。',
] as const;
const SEE_GROUP = ['The page of the group shows the cause.', '请在该分组的页面查看原因。'] as const;
const SEE_REFUSALS = [
  'Correct the client’s credentials, or grant the permission.',
  '请更正客户端的凭据，或授予相应权限。',
] as const;

const PROBLEMS: Texts = {
  joining: [
    'The broker group is waiting for the cluster’s metadata.',
    'Broker 组正在等待集群元数据。',
  ],
  'no-leader': ['The replica knows no leader.', '副本找不到 Leader。'],
  learning: ['The replica is being added and does not vote yet.', '副本正在加入，尚未参与投票。'],
  recovering: ['The replica is recovering its log.', '副本正在恢复日志。'],
  installing: ['The replica is installing a snapshot.', '副本正在安装快照。'],
  'catching-up': ['The replica is catching up with the leader.', '副本正在追赶 Leader。'],
  behind: ['The replica applies entries too slowly.', '副本应用日志条目过慢。'],
  'disk-full': [
    'The disk is full, so the replica refuses new data.',
    '磁盘已满，副本拒绝写入新数据。',
  ],
  draining: ['The replica is stopping.', '副本正在停止。'],
  'disk-filling': ['The disk is {{usedPercent}}% full.', '磁盘已使用 {{usedPercent}}%。'],
  'inodes-low': [
    '{{usedPercent}}% of the inodes of the disk are in use.',
    '磁盘的 inode 已使用 {{usedPercent}}%。',
  ],
  'disk-held': [
    'Unconsumed messages of topic {{topic}} keep retention from freeing disk space.',
    '主题 {{topic}} 有未消费的消息，因此无法释放磁盘空间。',
  ],
  'topic-refused': [
    'Sends to topic {{topic}} are refused, because it fills the disk.',
    '主题 {{topic}} 即将占满磁盘，发往该主题的消息被拒绝。',
  ],
  'disk-full-soon': [
    'At the current rate, the disk is full in about {{time}}.',
    '按当前速率，磁盘将在约 {{time}} 后写满。',
  ],
  'disk-slow': [
    'The disk needs about {{syncMs}} ms for a sync.',
    '磁盘每次刷盘约需 {{syncMs}} 毫秒。',
  ],
  'disk-hanging': [
    'The disk has not finished a write or sync for {{seconds}} s.',
    '磁盘的一次写入或刷盘已持续 {{seconds}} 秒仍未完成。',
  ],
  'slave-paused': [
    'This slave has stopped copying from its master, because its disk is full.',
    '该 Slave 的磁盘已满，已停止从 Master 复制。',
  ],
  'readers-unknown': [
    'Retention cannot free disk space, because it cannot ask the leader of {{brokerGroups}} for its consumers.',
    '无法向 {{brokerGroups}} 的 Leader 查询消费者，保留策略因此无法释放磁盘空间。',
  ],
  'replica-disk-full': [
    'Sends are refused, because the disk of replica {{nodeIds}} is full.',
    '副本 {{nodeIds}} 的磁盘已满，发送请求被拒绝。',
  ],
  'deleted-unread': [
    'Retention has deleted messages of {{topic}} that consumer group {{group}} had not read: {{count}} in total, most recently at {{time}}.',
    '保留策略删除了 {{topic}} 中消费者分组 {{group}} 尚未消费的消息：共 {{count}} 条，最近一次在 {{time}}。',
  ],
  'unconsumed-deleted': [
    'Unconsumed messages of {{topics}} were deleted in the last hour to free disk space.',
    '最近一小时内，为释放磁盘空间删除了 {{topics}} 中未消费的消息。',
  ],
  'snapshot-failing': [
    'The replica cannot write a snapshot of its state, and deletes no log until it can. Cause: {{reason}}',
    '该副本无法写入状态快照，在写入成功之前不会删除日志。原因：{{reason}}',
  ],
  rebuilding: [
    'The replica is rebuilding its “{{store}}” directory after damage.',
    '副本的“{{store}}”目录已损坏，正在重建。',
  ],
  'archive-missing': [
    'Archive files that the replica has yet to fetch: {{count}} ({{size}}).',
    '副本尚有 {{count}} 个归档文件（{{size}}）未获取。',
  ],
  'archive-damaged': [
    'Damaged archive files that are not repaired yet: {{count}}.',
    '{{count}} 个归档文件已损坏，尚未修复。',
  ],
  'archive-lost': [
    'Archive files with a block of which no replica has an intact copy: {{count}}. The first is {{file}}.',
    '{{count}} 个归档文件中有数据块在所有副本上均无完好拷贝，第一个是 {{file}}。',
  ],
  'archive-under-replicated': [
    'New archive files that the replica has lacked for over a minute: {{count}}. It keeps its log and older files instead.',
    '副本缺少 {{count}} 个新归档文件已超过一分钟，因此仍保留日志和旧文件。',
  ],
  'archive-failing': [
    'An archive file cannot be written, so disk space is not freed. Cause: {{reason}}',
    '无法写入归档文件，磁盘空间因此无法释放。原因：{{reason}}',
  ],
  'archive-index-large': [
    'The index parts of archive files take {{percent}} % of the disk. They stay on it when their messages move to S3.',
    '归档文件的索引部分占用了 {{percent}}% 的磁盘空间。消息移至 S3 后，索引仍保留在本地磁盘上。',
  ],
  'archive-overdue': [
    'Archiving is at least {{age}} behind archiveAfterMs, so the log grows.',
    '归档比 archiveAfterMs 至少滞后 {{age}}，日志因此持续增长。',
  ],
  'segment-kept': [
    'The replica keeps an archived log segment until {{until}}.',
    '副本仍保留一个已归档的日志段，等待的条件是：{{until}}。',
  ],
  'damage-resolved': [
    'Damage in the “{{store}}” directory was resolved at {{time}}.',
    '“{{store}}”目录中的损坏已于 {{time}} 处理完毕。',
  ],
  'loss-accepted': [
    'Lost log entries or archive files were given up at {{time}}, because an operator accepted the loss.',
    '运维人员已接受数据丢失，丢失的日志条目或归档文件已于 {{time}} 被放弃。',
  ],
  's3-failing': [
    'Requests to S3 fail, so uploads or reads of old messages wait: {{reason}}',
    '对 S3 的请求失败，上传或旧消息的读取正在等待：{{reason}}',
  ],
  's3-object-missing': [
    'Objects of the archive that are missing or damaged in S3: {{count}}, such as {{path}}.',
    'S3 中有 {{count}} 个归档对象缺失或损坏，例如 {{path}}。',
  ],
  's3-foreign-objects': [
    'Archive files that are still read from the backup, or from the objects of the original cluster: {{count}}, such as {{path}}.',
    '仍有 {{count}} 个归档文件从备份或原集群的对象中读取，例如 {{path}}。',
  ],
  's3-backlog': [
    'Archive files that wait for their upload to S3: {{count}}, the first for {{age}}.',
    '{{count}} 个归档文件正在等待上传到 S3，最早的已等待 {{age}}。',
  ],
  'loss-possible': [
    'The replica became the leader at {{time}} with a log that may lack the last acknowledged messages.',
    '此副本于 {{time}} 成为 Leader，其日志可能缺少最后确认的消息。',
  ],
  'disk-error': [
    'A disk operation failed at {{time}}: {{reason}}',
    '磁盘操作于 {{time}} 失败：{{reason}}',
  ],
  'shared-client-id': [
    'Several running consumers of group {{group}} use the client ID {{clientId}}, so they all consume the same messages.',
    '消费者分组 {{group}} 中多个运行中的消费者使用同一个客户端 ID {{clientId}}，因此会重复消费相同的消息。',
  ],
  'consumer-stuck': ['Consumer group {{group}} is stuck.', '消费者分组 {{group}} 的消费已停滞。'],
  'lane-problem': [
    'Consumer group {{group}} is or has a lane that needs attention.',
    '消费者分组 {{group}} 的泳道状态需要关注。',
  ],
  'consumer-failing': [
    'In consumer group {{group}}, {{failed}} of {{total}} recent deliveries failed. Waiting for a retry: {{retrying}}.',
    '消费者分组 {{group}} 最近的 {{total}} 次投递中有 {{failed}} 次失败，{{retrying}} 条消息在等待重试。',
  ],
  'consumers-reconnecting': [
    'Waiting for the clients of consumer group {{groups}} to find the new leader.',
    '正在等待消费者分组 {{groups}} 的客户端找到新的 Leader。',
  ],
  'no-members': [
    'Messages wait for consumer group {{groups}}, and no consumer is connected.',
    '消费者分组 {{groups}} 有消息在等待，但没有已连接的消费者。',
  ],
  'floating-address-unheld': [
    'No replica holds the floating address {{address}}, so remoting clients pause for up to a minute after a failure.',
    '没有副本持有浮动地址 {{address}}，发生故障后 Remoting 客户端最多会暂停一分钟。',
  ],
  'floating-address-duplicated': [
    'Replicas {{replicas}} all hold the floating address {{address}}, so routes do not name it.',
    '副本 {{replicas}} 同时持有浮动地址 {{address}}，因此路由不再使用该地址。',
  ],
  'floating-address-unreachable': [
    'The floating address {{address}} has a holder, but the other replicas cannot connect to it, so routes do not name it.',
    '浮动地址 {{address}} 有持有者，但其他副本无法连接它，因此路由不再使用该地址。',
  ],
  'resets-unavailable': [
    'The broker cannot reset dead connections ({{reason}}), so remoting consumers pause for 30 s after a failure.',
    'Broker 无法重置失效的连接（{{reason}}），发生故障后 Remoting 消费者会暂停 30 秒。',
  ],
  'drained-unwritable': [
    'Broker group {{brokerGroup}} is drained, so sends fail for {{count}} of its topics, such as {{topic}}.',
    'Broker 组 {{brokerGroup}} 已停止接收新消息，因此它的 {{count}} 个主题（例如 {{topic}}）无法发送。',
  ],
  drained: [
    'Broker group {{brokerGroup}} is drained, so producers do not send to it.',
    'Broker 组 {{brokerGroup}} 已停止接收新消息，生产者不会向它发送。',
  ],
  'join-unfinished': [
    'The join of broker group {{brokerGroup}} was interrupted, so it may lack its part of the ordered topics.',
    'Broker 组 {{brokerGroup}} 的加入操作已中断，它可能尚未分担顺序主题的消息。',
  ],
  'decommission-unfinished': [
    'The decommission of broker group {{brokerGroup}} was interrupted, so its replicas must keep running.',
    'Broker 组 {{brokerGroup}} 的下线操作已中断，它的副本必须继续运行。',
  ],
  'unsubscribed-topic': [
    'No member of consumer group {{group}} subscribes to topic {{topic}} any more, and messages wait there.',
    '消费者分组 {{group}} 已没有成员订阅主题 {{topic}}，该主题中仍有消息在等待。',
  ],
  'dead-lettering': [
    'In consumer group {{group}}, {{count}} messages became dead letters in the last {{minutes}} minutes.',
    '消费者分组 {{group}} 最近 {{minutes}} 分钟内有 {{count}} 条消息进入死信队列。',
  ],
  overload: [
    'Sends were refused in the last minute, because more arrive than the broker can store in time.',
    '最近一分钟内有发送请求被拒绝，因为到达的请求超过了 Broker 能及时存储的数量。',
  ],
  memory: [
    'Sends were refused for lack of memory in the last minute.',
    '最近一分钟内有发送请求因内存不足被拒绝。',
  ],
  certificate: [
    'The certificate has {{daysLeft}} days left.',
    '证书剩余有效期为 {{daysLeft}} 天。',
  ],
  clock: [
    'The clock differs from the group clock by {{differenceSeconds}} s.',
    '本机时钟与组时钟相差 {{differenceSeconds}} 秒。',
  ],
  'copy-refused': [
    'The broker at {{address}} runs on a copy of this cluster’s data with other NameServers, and its calls were refused.',
    '位于 {{address}} 的 Broker 运行在本集群数据的拷贝上，且使用其他 NameServer，其调用已被拒绝。',
  ],
  'data-copy': [
    '{{dataDir}} has moved and has none of its earlier NameServers, so it is treated as a copy.',
    '{{dataDir}} 的位置已改变，且不再使用原来的任何 NameServer，因此被视为拷贝。',
  ],
  'setting-unsaved': [
    '{{name}} was set to {{value}} with updateBrokerConfig, which a restart undoes.',
    '{{name}} 已通过 updateBrokerConfig 设为 {{value}}，重启会撤销此修改。',
  ],
  'name-conflict': [
    'The broker at {{address}} has other data, and tried to use the name of this broker group.',
    '位于 {{address}} 的 Broker 持有不同的数据，却试图使用此 Broker 组的名称。',
  ],
  nameserver: [
    'The replica is not registered at NameServer {{addresses}}.',
    '副本未在 NameServer {{addresses}} 注册。',
  ],
  'routes-omitted': [
    '{{topics}} topics have no route because of a NameServer’s limit.',
    '受 NameServer 上限限制，{{topics}} 个主题没有路由。',
  ],
  'migration-unfinished': [
    'A migration step is unfinished for {{count}} of the topics, so their consumers or producers may be paused: {{topics}}',
    '{{count}} 个主题的迁移步骤尚未完成，其消费者或生产者可能处于暂停状态：{{topics}}',
  ],
  'topic-limit': [
    'The limit on topics has stopped automatic creation.',
    '主题数量已达上限，自动创建已停止。',
  ],
  'failover-at-risk': [
    'The failure of member {{members}} would stop the broker group or lose acknowledged messages, because {{causes}}.',
    '成员 {{members}} 一旦故障，Broker 组将停止服务或丢失已确认的消息，原因：{{causes}}。',
  ],
  'single-failure': [
    'With these members and settings, the failure of member {{members}} would stop sends or can lose acknowledged messages.',
    '按当前的成员和配置，成员 {{members}} 一旦故障，发送将中断，或可能丢失已确认的消息。',
  ],
  'follower-disk-slow': [
    'Replica {{nodeId}} does not keep up with its leader: its disk stores entries late.',
    '副本 {{nodeId}} 跟不上 Leader：其磁盘写入日志条目不及时。',
  ],
  'follower-network-slow': [
    'Replica {{nodeId}} does not keep up with its leader: entries reach it late.',
    '副本 {{nodeId}} 跟不上 Leader：日志条目未能及时到达。',
  ],
  'leader-network-poor': [
    'The responses of both replica {{nodeId}} and the witness are late. The network of the leader probably loses packets.',
    '副本 {{nodeId}} 和见证节点的响应都有延迟，Leader 的网络可能在丢包。',
  ],
  'sole-copy': [
    'Only replica {{nodeId}} has the newest messages. Replica {{otherId}} cannot take over.',
    '只有副本 {{nodeId}} 拥有最新消息，副本 {{otherId}} 无法接管。',
  ],
  'too-few-in-sync': [
    'Sends are refused, because minInSyncReplicas is 2 and replica {{otherId}} is not in sync.',
    'minInSyncReplicas 为 2，而副本 {{otherId}} 未同步，因此发送被拒绝。',
  ],
  'witness-inactive': [
    'Witness {{nodeId}} does not respond or is not admitted yet. The broker group stops if a replica fails.',
    '见证节点 {{nodeId}} 无响应或尚未被接纳。任一副本故障都会使该 Broker 组停止服务。',
  ],
  'witness-shares-machine': [
    'The replica shares the machine {{machine}} with its witness.',
    '该副本与其见证节点运行在同一台机器 {{machine}} 上。',
  ],
  'master-alone': [
    'The synchronous master has never had a slave, so it has the only copy of the messages that it confirms.',
    '同步 Master 从未有过 Slave，它确认的消息只有一份副本。',
  ],
  'slave-missing': [
    'The synchronous master has no slave that is connected and up to date, so sends get SLAVE_NOT_AVAILABLE.',
    '同步 Master 没有已连接且已追平的 Slave，发送会得到 SLAVE_NOT_AVAILABLE。',
  ],
  'pair-blocked': ['The master-slave pair is blocked: {{reason}}', '主从复制受阻：{{reason}}'],
  'superseded-data': [
    'The broker group has continued without the end of this replica’s log. Its earlier data is kept in {{directory}}.',
    'Broker 组已在缺少此副本日志末尾的情况下继续运行，其原有数据保留在 {{directory}}。',
  ],
  'master-down': [
    'The master of {{brokerGroup}} is down. Its slave accepts no messages.',
    '{{brokerGroup}} 的 Master 已停止，其 Slave 无法接收消息。',
  ],
  'follower-silent': [
    'The leader has no contact with replica {{nodeId}}.',
    'Leader 与副本 {{nodeId}} 失去联系。',
  ],
  'follower-behind': [
    'Replica {{nodeId}} lacks {{lagEntries}} entries.',
    '副本 {{nodeId}} 落后 {{lagEntries}} 个日志条目。',
  ],
  'log-damaged': [
    'Damaged log entries that are not repaired yet: {{count}}, from index {{fromIndex}} on.',
    '从索引 {{fromIndex}} 起有 {{count}} 个日志条目已损坏，尚未修复。',
  ],
  'log-lost': [
    'Damaged log entries of which no replica has an intact copy: {{count}}, from index {{fromIndex}} on.',
    '从索引 {{fromIndex}} 起有 {{count}} 个日志条目已损坏，且所有副本都没有完好的数据。',
  ],
  'scrub-overdue': [
    'The stored data has not been verified completely for {{age}}.',
    '存储的数据已有 {{age}} 未完成完整校验。',
  ],
  'transactions-parked': [
    'Parked transactions that wait for a decision: {{count}}.',
    '有 {{count}} 个挂起的事务等待处理。',
  ],
  'subscriptions-differ': [
    'Members of consumer group {{group}} subscribe differently, so messages wait for a member that selects them.',
    '消费者分组 {{group}} 的成员订阅关系不一致，因此消息要等待订阅了它的成员。',
  ],
  'group-down': [
    'The broker group has no leader and accepts no messages; {{responding}} of {{replicas}} replicas respond.',
    'Broker 组没有 Leader，无法接收消息；{{replicas}} 个副本中有 {{responding}} 个响应。',
  ],
  'replica-down': ['The replica does not respond at {{address}}.', '副本在 {{address}} 没有响应。'],
  'replica-refuses': [
    'The replica runs at {{address}}, but refuses the console: {{reason}}',
    '副本运行在 {{address}}，但拒绝了控制台的请求：{{reason}}',
  ],
  'findings-withheld': [
    'The replica withholds findings that are not about itself, because its users may be outdated.',
    '副本的用户信息可能已过时，因此只显示与其自身有关的诊断结果。',
  ],
  'address-unreachable': [
    'The replica runs at {{reachedAt}}, but advertises {{address}}, which the console cannot reach.',
    '副本运行在 {{reachedAt}}，但它公布的地址 {{address}} 从控制台无法访问。',
  ],
  'not-examined': [
    'The health check of the replica failed: {{error}}',
    '副本的健康检查失败：{{error}}',
  ],
  'leader-unsteady': [
    'The broker group lost its leader {{count}} times in {{minutes}} minutes.',
    'Broker 组在 {{minutes}} 分钟内 {{count}} 次失去 Leader。',
  ],
  'versions-differ': [
    'The brokers run different versions: {{versions}}.',
    '各 Broker 运行的版本不同：{{versions}}。',
  ],
  'upgrade-pending': [
    'The upgrade is not finalized: the format version is {{formatVersion}}, and all brokers support {{targetFormatVersion}}.',
    '升级尚未最终确认：当前格式版本为 {{formatVersion}}，所有 Broker 均已支持 {{targetFormatVersion}}。',
  ],
  'users-unknown': [
    'The replica does not know the users yet, so it refuses requests.',
    '副本尚未获得用户信息，因此会拒绝请求。',
  ],
  'certificate-authority': [
    'The certificate of a CA has {{daysLeft}} days left.',
    '某个 CA 证书的剩余有效期为 {{daysLeft}} 天。',
  ],
  'tls-files': [
    'The replica keeps its previous TLS files, because {{reason}}.',
    '副本仍在使用之前的 TLS 文件，原因：{{reason}}。',
  ],
  'passwords-unreadable': [
    'The passwords of {{count}} users cannot be decrypted, such as {{users}}.',
    '有 {{count}} 个用户的密码无法解密，例如 {{users}}。',
  ],
  'no-super-user': ['The cluster has no enabled super user.', '集群中没有已启用的超级用户。'],
  'short-password': [
    'Super users with a password of fewer than {{length}} characters: {{count}}.',
    '有 {{count}} 个超级用户的密码少于 {{length}} 个字符。',
  ],
  'admin-reset': [
    'resetAdmin is on, so a restart or a leader change can reset the admin password again.',
    'resetAdmin 已开启，重启或 Leader 变更可能再次重置管理员密码。',
  ],
  unreachable: ['The cluster cannot be reached: {{error}}', '无法连接集群：{{error}}'],
  'tls-refused': [
    'The TLS policy of a {{server}} keeps refusing connections from {{host}}: {{reason}}.',
    '{{server}} 的 TLS 策略持续拒绝来自 {{host}} 的连接：{{reason}}。',
  ],
  'wrong-port': [
    'A remoting client at {{host}} uses a broker as its NameServer, and so finds no route.',
    '{{host}} 上的 Remoting 客户端把 Broker 当作 NameServer 使用，因此查不到路由。',
  ],
  'client-refused': [
    'User “{{user}}” at {{host}} keeps being refused: {{reason}}, {{action}} {{resource}}.',
    '来自 {{host}} 的用户“{{user}}”持续被拒绝：{{reason}}，{{action}} {{resource}}。',
  ],
  'client-would-be-refused': [
    'User “{{user}}” at {{host}} would be refused with enforcement: {{reason}}, {{action}} {{resource}}.',
    '启用访问控制后，来自 {{host}} 的用户“{{user}}”将被拒绝：{{reason}}，{{action}} {{resource}}。',
  ],
  'quota-exceeded': [
    'User “{{user}}” at {{host}} keeps exceeding the quota of {{resource}}.',
    '来自 {{host}} 的用户“{{user}}”持续超出 {{resource}} 的配额。',
  ],
  'namesrv-share-reached': [
    '{{holder}} has reached its share of the table {{table}} at the NameServer {{namesrv}}: {{held}} of {{limit}}.',
    '{{holder}} 已用满其在 NameServer {{namesrv}} 的 {{table}} 表中的份额：{{held}}（总上限 {{limit}}）。',
  ],
  'share-reached': [
    'User “{{user}}” has reached its share of the table {{table}}: {{held}} of {{limit}}.',
    '用户“{{user}}”已用满其在 {{table}} 表中的份额：{{held}}（总上限 {{limit}}）。',
  ],
};

const REMEDIES: Texts = {
  joining: [
    'Start the other broker groups. If they are permanently lost, start this one with --join-alone true.',
    '请启动其他 Broker 组。如果它们已永久丢失，请用 --join-alone true 启动本组。',
  ],
  'no-leader': [
    'Run "raftmq raft recover {{brokerGroup}} --dry-run" to see which members it reaches.',
    '请运行 "raftmq raft recover {{brokerGroup}} --dry-run"，查看它能连接哪些成员。',
  ],
  learning: WAIT,
  recovering: WAIT,
  installing: WAIT,
  'catching-up': WAIT,
  behind: ['Give it more CPU or a faster disk.', '请为其增加 CPU 或换用更快的磁盘。'],
  'disk-full': FREE_SPACE,
  draining: WAIT,
  'disk-filling': CATCH_UP,
  'inodes-low': [
    'Delete small files of other programs on that file system, or give it more inodes.',
    '请删除该文件系统上其他程序的小文件，或为其增加 inode。',
  ],
  'disk-held': [
    'Start or repair its consumers, or enlarge the disk.',
    '请启动或修复其消费者，或扩容磁盘。',
  ],
  'topic-refused': [
    'Enlarge the disk, start or repair its consumers, or purge the topic. If you use S3, check the uploads.',
    '请扩容磁盘、启动或修复其消费者，或清除该主题的消息。如使用 S3，请检查上传是否正常。',
  ],
  'disk-full-soon': CATCH_UP,
  'disk-slow': [
    'Check the volume for throttling and for other load, or move the replica to a faster disk.',
    '请检查存储卷是否被限流或有其他负载，或将副本迁移到更快的磁盘。',
  ],
  'disk-hanging': [
    'Check the volume and the kernel log, or replace the replica. Stop no other replica meanwhile.',
    '请检查存储卷和内核日志，或替换该副本。在此期间不要停止其他副本。',
  ],
  'slave-paused': [
    'Enlarge its disk, or delete other files on it.',
    '请扩容其磁盘，或删除其中的其他文件。',
  ],
  'readers-unknown': [
    'Start those brokers, finish their upgrade, or repair the network. If another broker group is permanently lost, remove it with raftmq cluster forget.',
    '请启动这些 Broker、完成其升级或修复网络。如果其他 Broker 组已永久丢失，请用 raftmq cluster forget 将其移除。',
  ],
  'replica-disk-full': ['Enlarge that disk, or free space on it.', '请扩容该磁盘，或释放其空间。'],
  'deleted-unread': [
    'Start or speed up its consumers, raise the retention, or delete the group if it is unused.',
    '请启动消费者或加快消费、放宽保留限制；如果该分组已不再使用，请将其删除。',
  ],
  'unconsumed-deleted': [
    'Speed up the consumers, or enlarge the disk. To refuse sends instead, set diskRetention to consumed.',
    '请加快消费或扩容磁盘。如需改为拒绝发送，请将 diskRetention 设为 consumed。',
  ],
  'snapshot-failing': [
    'Free space on its disk, or enlarge it. If it has space, check the health of the disk.',
    '请释放磁盘空间或扩容。如果空间充足，请检查磁盘健康状况。',
  ],
  rebuilding: KEEP_OTHERS,
  'archive-missing': KEEP_OTHERS,
  'archive-damaged': KEEP_OTHERS,
  'archive-lost': [
    'Run “raftmq raft accept-loss {{brokerGroup}}” to see which messages are lost, and to continue without them.',
    '请运行“raftmq raft accept-loss {{brokerGroup}}”查看丢失的消息，并在放弃这些消息后继续运行。',
  ],
  'archive-under-replicated': [
    'Check its free disk space, and that it reaches the gRPC ports of the other replicas.',
    '请检查该副本的可用磁盘空间，以及能否访问其他副本的 gRPC 端口。',
  ],
  'archive-failing': [
    'Remove the cause, or transfer the leadership to another replica.',
    '请排除故障原因，或将 Leader 转移到其他副本。',
  ],
  'archive-index-large': [
    'Enlarge the disk, add a broker group, or keep fewer messages: lower the retention of the largest topics, or purge them.',
    '请扩容磁盘、增加 Broker 组，或减少保留的消息：缩短最大主题的保留期限，或清空这些主题。',
  ],
  'archive-overdue': [
    'Read the broker’s log for failed archive jobs. If there are none, give it more CPU or a faster disk.',
    '请在 Broker 日志中查找失败的归档任务。如果没有，请增加 CPU 或使用更快的磁盘。',
  ],
  'segment-kept': [
    'If its disk fills, run “raftmq doctor”, which shows the remedy.',
    '如果磁盘即将写满，请运行“raftmq doctor”查看处理方法。',
  ],
  'damage-resolved': CHECK_DISK,
  'loss-accepted': [
    'Run “raftmq audit” to see the lost offsets, and take a new backup.',
    '请运行“raftmq audit”查看丢失的位点，并重新备份。',
  ],
  's3-failing': [
    'Check the S3 server, and the endpoint, credentials and permissions of this replica.',
    '请检查 S3 服务，以及该副本的端点、凭证和权限。',
  ],
  's3-object-missing': [
    'Start all replicas, because a copy on any disk repairs an object. Otherwise, check the lifecycle rules of the bucket, and put the objects back. If no copy exists, run “raftmq raft accept-loss {{brokerGroup}}”.',
    '请启动所有副本，任何磁盘上的拷贝都能修复对象。否则，请检查存储桶的生命周期规则，并恢复这些对象。如果没有任何拷贝，请运行“raftmq raft accept-loss {{brokerGroup}}”。',
  ],
  's3-foreign-objects': [
    'Keep those objects until this note is gone. With archiveBucket set, the leader copies them.',
    '在此提示消失之前，请保留这些对象。设置 archiveBucket 后，Leader 会复制它们。',
  ],
  's3-backlog': [
    'If the number does not fall, check the bandwidth to S3, and watch the disk space.',
    '如果数量没有下降，请检查到 S3 的带宽，并留意磁盘空间。',
  ],
  'loss-possible': [
    'Compare the last messages before the failure with the records of your producers, and send the missing ones again.',
    '请将故障前的最后几条消息与生产者的记录核对，并重新发送缺失的消息。',
  ],
  'disk-error': CHECK_DISK,
  'shared-client-id': [
    'Give each process its own client ID: set a unique instanceName, or the Java system property rocketmq.client.name.',
    '请为每个进程设置不同的客户端 ID：设置唯一的 instanceName，或 Java 系统属性 rocketmq.client.name。',
  ],
  'consumer-stuck': SEE_GROUP,
  'lane-problem': SEE_GROUP,
  'consumer-failing': [
    'Look for the error in the log of the consumers.',
    '请在消费者的日志中查找错误。',
  ],
  'consumers-reconnecting': ['Wait. They reconnect by themselves.', '请等待，客户端会自动重连。'],
  'no-members': [
    'Start the consumers if they should be running.',
    '如果消费者应当运行，请启动它们。',
  ],
  'floating-address-unheld': [
    'See "systemctl status raftmq-keepalived" on the hosts of this broker group.',
    '请在该 Broker 组的主机上查看 "systemctl status raftmq-keepalived"。',
  ],
  'floating-address-duplicated': [
    'Allow VRRP (IP protocol 112) between their hosts, and check that each keepalived.conf lists all other hosts.',
    '请放行这些主机之间的 VRRP（IP 协议 112），并确认每个 keepalived.conf 都列出了其他所有主机。',
  ],
  'floating-address-unreachable': [
    'Check that no other machine has the address, and that no firewall drops it. In a cloud, use a load balancer instead.',
    '请确认没有其他机器使用该地址，且没有防火墙丢弃发往它的流量。在云上请改用负载均衡器。',
  ],
  'resets-unavailable': [
    'Allow the broker to start a child process, and restart it.',
    '请允许 Broker 启动子进程，然后重启它。',
  ],
  'drained-unwritable': [
    'Run "raftmq cluster resume {{brokerGroup}}".',
    '请运行 "raftmq cluster resume {{brokerGroup}}"。',
  ],
  drained: [
    'After the maintenance, run "raftmq cluster resume {{brokerGroup}}".',
    '维护结束后，请运行 "raftmq cluster resume {{brokerGroup}}"。',
  ],
  'join-unfinished': [
    'Run "raftmq cluster join {{brokerGroup}}" again.',
    '请重新运行 "raftmq cluster join {{brokerGroup}}"。',
  ],
  'decommission-unfinished': [
    'Run "raftmq cluster decommission {{brokerGroup}}" again, or cancel it with "raftmq cluster join {{brokerGroup}}".',
    '请重新运行 "raftmq cluster decommission {{brokerGroup}}"，或运行 "raftmq cluster join {{brokerGroup}}" 取消下线。',
  ],
  'unsubscribed-topic': [
    'If the group has left the topic permanently, run "raftmq consumer delete-offsets --group {{group}} --topic {{topic}}".',
    '如果分组不再消费该主题，请运行 "raftmq consumer delete-offsets --group {{group}} --topic {{topic}}"。',
  ],
  'dead-lettering': [
    'Fix the cause, then resend the messages.',
    '请排除故障，然后重新发送这些消息。',
  ],
  overload: [
    'Reduce the send rate, give the leader more CPU or a faster disk, or add a broker group.',
    '请降低发送速率，为 Leader 增加 CPU 或换用更快的磁盘，或增加 Broker 组。',
  ],
  memory: [
    'Give the broker more memory, or reduce the send rate.',
    '请为 Broker 增加内存，或降低发送速率。',
  ],
  certificate: [
    'Write a new certificate into tlsCertFile and tlsKeyFile.',
    '请将新证书写入 tlsCertFile 和 tlsKeyFile。',
  ],
  clock: [
    'Synchronize the clocks of the machines, for example with NTP. If this remains, run raftmq cluster correct-clock.',
    '请同步各机器的时钟，例如使用 NTP。如果问题仍在，请执行 raftmq cluster correct-clock。',
  ],
  'copy-refused': [
    'Stop that broker, and run raftmq detach on its data directory. If it is a member that has moved, give it the NameServers of this cluster.',
    '请停止该 Broker，并对其数据目录执行 raftmq detach。如果它是迁移过的成员，请为它配置本集群的 NameServer。',
  ],
  'data-copy': [
    'Stop the broker. For a copy, run raftmq detach; if the original is gone, delete host.json in the data directory.',
    '请停止该 Broker。如果是拷贝，请执行 raftmq detach；如果原 Broker 已不存在，请删除数据目录中的 host.json。',
  ],
  'setting-unsaved': [
    'Put it into the configuration of the broker, and restart the broker.',
    '请将它写入该 Broker 的配置，然后重启该 Broker。',
  ],
  'name-conflict': [
    'Keep both data directories until you know which one has the messages of this broker group. See "Two brokers have one name" in the troubleshooting guide.',
    '在确认哪个数据目录保存着此 Broker 组的消息之前，请保留两者。参见故障排查指南中的“两个 Broker 同名”。',
  ],
  nameserver: [
    'Start that NameServer, or correct namesrvAddr. The broker’s log has the reason.',
    '请启动该 NameServer，或更正 namesrvAddr。原因见 Broker 日志。',
  ],
  'routes-omitted': FEWER_TOPICS,
  'topic-limit': FEWER_TOPICS,
  'migration-unfinished': [
    'See "raftmq migrate status", and run the step again if it has stopped.',
    '请查看“raftmq migrate status”；如果该步骤已中断，请重新执行。',
  ],
  'failover-at-risk': [
    'Repair the members and the Raft connections that are named. Until then, keep member {{members}} running.',
    '请修复上述成员和 Raft 连接。在此之前，请保持成员 {{members}} 运行。',
  ],
  'single-failure': [
    'If the broker group must survive any single failure, use three replicas with brokerRole SYNC_DOUBLE_WRITE.',
    '如果该 Broker 组必须能承受任意单点故障，请使用三个副本，并将 brokerRole 设为 SYNC_DOUBLE_WRITE。',
  ],
  'follower-disk-slow': [
    'Repair or replace the disk of replica {{nodeId}}.',
    '请修复或更换副本 {{nodeId}} 的磁盘。',
  ],
  'follower-network-slow': [
    'Check the bandwidth, the packet loss and the CPU of replica {{nodeId}}.',
    '请检查副本 {{nodeId}} 的带宽、丢包和 CPU。',
  ],
  'leader-network-poor': [
    'Check the network of the leader, and then that of the other two members.',
    '请先检查 Leader 的网络，再检查另外两个成员的网络。',
  ],
  'sole-copy': [
    'Start replica {{otherId}} or let it catch up. Keep replica {{nodeId}} and the witness running.',
    '请启动副本 {{otherId}} 或等待其追平，并保持副本 {{nodeId}} 和见证节点运行。',
  ],
  'too-few-in-sync': [
    'Start replica {{otherId}} or let it catch up. To accept one copy, run "raftmq config set minInSyncReplicas 1".',
    '请启动副本 {{otherId}} 或等待其追平。如果可以接受只有一份数据，请运行 "raftmq config set minInSyncReplicas 1"。',
  ],
  'witness-inactive': [
    'Start the witness and both replicas, and read the log of the witness.',
    '请启动见证节点和两个副本，并查看见证节点的日志。',
  ],
  'witness-shares-machine': [
    'Move the witness to a third machine.',
    '请将见证节点迁移到第三台机器。',
  ],
  'master-alone': [
    'Add a slave, or restart the master with brokerRole ASYNC_MASTER.',
    '请添加 Slave，或以 brokerRole ASYNC_MASTER 重启 Master。',
  ],
  'slave-missing': [
    'Start the slave, or restart the master with brokerRole ASYNC_MASTER.',
    '请启动 Slave，或以 brokerRole ASYNC_MASTER 重启 Master。',
  ],
  'pair-blocked': ['See the guide to master-slave pairs.', '请参阅主从部署指南。'],
  'superseded-data': [
    'Delete that directory when you no longer need the messages that only this replica had.',
    '不再需要仅存于此副本的消息后，请删除该目录。',
  ],
  'master-down': [
    'Start the master, or run "raftmq raft promote {{brokerGroup}}".',
    '请启动 Master，或运行 "raftmq raft promote {{brokerGroup}}"。',
  ],
  'follower-silent': [
    'Check that replica and the network path to its Raft port.',
    '请检查该副本及通往其 Raft 端口的网络。',
  ],
  'follower-behind': [
    'If the lag grows, check its disk and its network.',
    '如果差距持续增大，请检查其磁盘和网络。',
  ],
  'log-damaged': [
    'Make sure that all replicas run. Stop none of them meanwhile.',
    '请确保所有副本都在运行。期间不要停止任何副本。',
  ],
  'log-lost': [
    'Run “raftmq raft accept-loss {{brokerGroup}}” to see which messages are lost, and to continue without them.',
    '请运行“raftmq raft accept-loss {{brokerGroup}}”查看丢失了哪些消息，并在确认后继续运行。',
  ],
  'scrub-overdue': [
    'Run "raftmq raft scrub". If that fails, read the broker’s log.',
    '请运行 "raftmq raft scrub"；如果失败，请查看 Broker 日志。',
  ],
  'transactions-parked': [
    'Commit them, roll them back, or resume their checks.',
    '请提交、回滚这些事务，或恢复事务回查。',
  ],
  'subscriptions-differ': [
    'Finish the deployment, or move the members to separate groups. A message that waits for 30 minutes becomes a dead letter.',
    '请完成发布，或将这些成员分到不同的分组。等待 30 分钟的消息会成为死信。',
  ],
  'group-down': [
    'Start the replicas and any witness that are down.',
    '请启动已停止的副本和见证节点。',
  ],
  'replica-down': [
    'Restart the replica with its data, and do not stop another one until then. If another replica has damaged log entries or lacks archive files, this one may have the only copy. Replace it only otherwise.',
    '请保留数据并重启该副本，在此之前不要停止其他副本。如果其他副本有损坏的日志条目或缺少归档文件，该副本可能持有唯一的一份数据。只有不存在这些情况时，才可替换它。',
  ],
  'replica-refuses': [
    'Correct the credentials or the TLS options. If the replica does not have your user yet, run "raftmq doctor --cluster-secret-file FILE".',
    '请更正凭据或 TLS 选项。如果该副本还没有你的用户，请运行 "raftmq doctor --cluster-secret-file FILE"。',
  ],
  'findings-withheld': [
    'To see them, run "raftmq doctor --cluster-secret-file FILE".',
    '要查看全部结果，请运行 "raftmq doctor --cluster-secret-file FILE"。',
  ],
  'address-unreachable': [
    "Correct advertisedHost (brokerIP1), advertisedPort or the firewall. If the address is only for clients outside, connect the console to the NameServer's internalPort.",
    '请更正 advertisedHost（brokerIP1）、advertisedPort 或防火墙规则。如果该地址仅供外部客户端使用，请让控制台连接 NameServer 的 internalPort。',
  ],
  'not-examined': ['Read its log.', '请查看其日志。'],
  'leader-unsteady': [
    'Check the CPU, memory and network of its machines. The elections show the causes.',
    '请检查其机器的 CPU、内存和网络。原因见选举记录。',
  ],
  'versions-differ': [
    'Finish the upgrade, or go back to the previous version.',
    '请完成升级，或回退到之前的版本。',
  ],
  'upgrade-pending': [
    'Run "raftmq cluster upgrade finalize" once you no longer need to go back.',
    '确认不再需要回退后，请运行 "raftmq cluster upgrade finalize"。',
  ],
  'users-unknown': [
    'Check that the replica reaches its leader.',
    '请检查该副本能否连接其 Leader。',
  ],
  'certificate-authority': [
    'Add a new CA to tlsClusterCaFile, tlsClientCaFile and all clients, then reissue the certificates.',
    '请将新 CA 加入 tlsClusterCaFile、tlsClientCaFile 和所有客户端，然后重新签发证书。',
  ],
  'tls-files': ['Correct the files before the replica restarts.', '请在副本重启之前更正这些文件。'],
  'passwords-unreadable': [
    'Add the previous cluster secret as the second line of clusterSecretFile and restart the brokers, or set new passwords.',
    '请将之前的集群密钥添加为 clusterSecretFile 的第二行并重启 Broker，或重设密码。',
  ],
  'no-super-user': [
    'Restart the brokers with resetAdmin and an admin password.',
    '请设置 resetAdmin 和管理员密码后重启 Broker。',
  ],
  'short-password': ['Give them generated passwords.', '请为这些用户生成新密码。'],
  'admin-reset': ['Restart the broker without resetAdmin.', '请去掉 resetAdmin 后重启 Broker。'],
  unreachable: [
    'Check the console’s endpoints, and that the brokers are running.',
    '请检查控制台的接入点配置，以及 Broker 是否在运行。',
  ],
  'tls-refused': [
    'Check the TLS settings of the clients at this address. In Spring, every listener needs tlsEnable.',
    '请检查该地址上客户端的 TLS 配置。在 Spring 中，每个监听器都需要设置 tlsEnable。',
  ],
  'wrong-port': [
    'Set its namesrvAddr to the NameServers, whose port is 9876 by default.',
    '请将它的 namesrvAddr 设为 NameServer 的地址，默认端口为 9876。',
  ],
  'client-refused': SEE_REFUSALS,
  'client-would-be-refused': SEE_REFUSALS,
  'quota-exceeded': [
    'Slow the client down, or raise the quota.',
    '请降低客户端的速率，或调高配额。',
  ],
  'namesrv-share-reached': [
    'Check the clients of this user or address.',
    '请检查该用户或地址的客户端。',
  ],
  'share-reached': [
    'Check the clients of this user, or raise the limit.',
    '请检查该用户的客户端，或调高上限。',
  ],
};

/** The remedy of `group-down` for each verdict of the recovery plan, and what a recovery loses. */
const plan = defineTexts('recoveryPlans', {
  electing: [
    'Wait for the election. If it takes more than a minute, check the disks and CPU of the replicas.',
    '请等待选举完成。如果超过一分钟，请检查各副本的磁盘和 CPU。',
  ],
  electingDisk: [
    'The election may be waiting for the disk of member {{members}}. Free space and inodes on it, or repair it.',
    '选举可能正在等待成员 {{members}} 的磁盘。请释放该磁盘的空间和 inode，或修复该磁盘。',
  ],
  disconnected: [
    'Start member {{members}} if it is down, and check that all members reach each other at their Raft ports and run the same version. If a machine is lost, wait until the NameServers drop it (2 minutes by default).',
    '如果成员 {{members}} 已停止，请启动它，并检查所有成员的 Raft 端口是否互通、版本是否一致。如果机器已丢失，请等待 NameServer 将其移除（默认 2 分钟）。',
  ],
  wait: [
    'Start member {{members}}, with an empty data directory only if the disk is lost.',
    '请启动成员 {{members}}；仅当磁盘已丢失时才使用空的数据目录。',
  ],
  otherwise: [
    ' If that is impossible, run "raftmq raft recover {{brokerGroup}}".',
    '如果无法启动，请运行 "raftmq raft recover {{brokerGroup}}"。',
  ],
  repair: [
    'Wait for the repair of the log of member {{members}}. If no replica has an intact copy, run "raftmq raft accept-loss {{brokerGroup}}".',
    '请等待成员 {{members}} 的日志修复完成。如果没有副本持有完好的数据，请运行 "raftmq raft accept-loss {{brokerGroup}}"。',
  ],
  recover: [
    'Run "raftmq raft recover {{brokerGroup}}".',
    '请运行 "raftmq raft recover {{brokerGroup}}"。',
  ],
  'no-data': [
    'No replica has data that it can serve. "raftmq doctor" says how to restore it.',
    '没有副本持有可用的数据。"raftmq doctor" 会说明如何恢复。',
  ],
  possible: [
    ' Whatever was acknowledged after {{time}} is then lost.',
    '{{time}} 之后确认的消息将会丢失。',
  ],
});
const problem = defineTexts('findings', PROBLEMS);
const remedy = defineTexts('remedies', REMEDIES);
const detail = defineTexts('findingDetails', {
  heldBy: [
    ' Consumer group {{groups}} has not consumed its oldest messages.',
    '消费者分组 {{groups}} 尚未消费其最早的消息。',
  ],
});

/** A broker of another version may report an unknown code or omit parameters: then its text is used. */
export function describeFinding(finding: Finding): { problem: string; remedy: string } {
  const { code, parameters } = finding;
  const isKnown =
    problem.has(code) &&
    [...PROBLEMS[code][0].matchAll(/{{(\w+)}}/g)].every(([, name]) => name! in parameters);
  if (!isKnown) return { problem: finding.what, remedy: finding.remedy };
  const { reason = '' } = parameters;
  const values = {
    brokerGroup: finding.brokerGroup,
    ...parameters,
    ...spelledDurations(parameters),
    reason: access.has(reason) ? access(reason) : reason,
    ...('count' in parameters && { count: Number(parameters['count']) }),
  };
  // A failed login has no action and no resource, which would leave a comma before the period.
  const text = problem(code, values).replace(/[,，]\s*([.。])$/, '$1');
  const heldBy = parameters['topic'] && parameters['groups'] ? detail('heldBy', parameters) : '';
  const { verdict = '', loss = '' } = parameters;
  if (!plan.has(verdict)) return { problem: text + heldBy, remedy: remedy(code, values) };
  if (verdict === 'electing' && parameters['members'])
    return { problem: text, remedy: plan('electingDisk', values) };
  const fallback = verdict === 'wait' && loss !== '' ? plan('otherwise', values) : '';
  const lost = loss === 'possible' ? plan('possible', values) : '';
  return { problem: text, remedy: plan(verdict, values) + fallback + lost };
}

/** Replaces `1m` with the words of the user's language. `time` can also be a point in time. */
function spelledDurations(parameters: Finding['parameters']): Record<string, string> {
  return Object.fromEntries(
    ['time', 'age'].flatMap((name) => {
      const ms = parseDuration(parameters[name] ?? '');
      return ms === null ? [] : [[name, format.duration(ms)]];
    }),
  );
}

/** Whether a finding names a topic or a consumer group, alone or in a list. */
export function isAbout({ parameters }: Finding, kind: 'topic' | 'group', name: string): boolean {
  return parameters[kind] === name || (parameters[`${kind}s`]?.split(', ').includes(name) ?? false);
}

/** The findings that make a broker group refuse sends to all topics, if they are failing. */
const REFUSING: readonly FindingCode[] = [
  'disk-full',
  'replica-disk-full',
  'slave-missing',
  'too-few-in-sync',
  'memory',
];

/** Whether sends to a topic fail because of a finding. */
export function refusesSends(
  finding: Finding,
  topic: { name: string; brokerGroups: readonly string[] },
): boolean {
  const { code, failing, brokerGroup } = finding;
  if (code === 'topic-refused') return isAbout(finding, 'topic', topic.name);
  return failing && REFUSING.includes(code) && topic.brokerGroups.includes(brokerGroup);
}

/** The page on which a finding can be examined or resolved. */
export function findingLink({ code, parameters }: Finding): PageLink {
  if (code === 'dead-lettering') return links.deadLetters();
  if (code === 'transactions-parked') return links.transactions({ state: 'parked' });
  if (parameters['group']) return links.group(parameters['group']);
  if ((code === 'disk-held' || code === 'topic-refused') && parameters['topic'])
    return links.topic(parameters['topic']);
  if (code === 'consumers-reconnecting' || code === 'no-members') return links.groups();
  if (code === 'routes-omitted' || code === 'topic-limit') return links.topics();
  if (code === 'passwords-unreadable' || code === 'no-super-user' || code === 'short-password')
    return links.access();
  if (code === 'quota-exceeded') return links.access({ tab: 'quotas' });
  if (code.startsWith('client-')) return links.access({ tab: 'refusals' });
  return links.cluster();
}

import { defineTexts } from '../ui/index.js';

export const t = defineTexts('topics', {
  title: ['Topics', '主题'],
  description: [
    'What each topic stores, and how fast it is written and read.',
    '各主题的存储量，以及写入和读取的速率。',
  ],
  system: ['Show retry, dead-letter and system topics', '显示重试、死信和系统主题'],
  empty: ['There are no topics yet', '还没有主题'],
  emptyHelp: ['Create a topic, and then send a message to it.', '请先创建主题，再向它发送消息。'],
  noMatch: ['No topic matches', '没有匹配的主题'],
  queues: ['Queues', '队列'],
  messages: ['Messages', '消息数'],
  size: ['Size', '大小'],
  sizeHint: ['Before compression', '压缩前'],
  logBytes: ['In the log', '日志占用'],
  archiveBytes: ['In the archive', '归档占用'],
  s3Bytes: ['In S3', 'S3 占用'],
  groups: ['Consumer groups', '消费者分组'],
  maxLag: ['Largest lag', '最大堆积'],
  bytesRate: ['{{bytes}} per second', '每秒 {{bytes}}'],
  allGroups: ['By all groups together', '所有分组合计'],
  noGroups: ['No consumer group reads this topic yet', '还没有消费者分组消费此主题'],
  clients: ['Clients', '客户端'],
  noClients: ['No connected client uses this topic', '没有已连接的客户端使用此主题'],
  browse: ['Browse messages', '浏览消息'],
  first: ['First offset', '最小位点'],
  end: ['End offset', '最大位点'],
  share: ['Share of messages', '消息占比'],
  leaving: ['Removed once consumed', '消费完后移除'],
  settings: ['Settings', '配置'],
  typeHelp: [
    'A topic accepts only messages of its type. MIXED accepts several types.',
    '主题只接受与其类型相符的消息，MIXED 主题可接受多种类型。',
  ],
  NORMAL: ['Normal messages', '普通消息'],
  FIFO: ['Ordered messages', '顺序消息'],
  DELAY: ['Delayed messages', '定时/延时消息'],
  TRANSACTION: ['Transactional messages', '事务消息'],
  MIXED: ['Several types', '多种类型'],
  LITE: ['Lite topics', '轻量主题'],
  PRIORITY: ['Messages with priorities', '优先级消息'],
  queuesEach: ['Queues per broker group', '每个 Broker 组的队列数'],
  fewerQueues: [
    'The extra queues accept no new messages, and are removed once consumed.',
    '多出的队列不再接受新消息，消费完后会被移除。',
  ],
  brokerGroups: ['Broker groups', 'Broker 组'],
  permission: ['Permission', '权限'],
  permission6: ['Read and write', '读写'],
  permission4: ['Read only', '只读'],
  permission2: ['Write only', '只写'],
  permission0: ['No access', '禁止读写'],
  create: ['Create topic', '创建主题'],
  created: ['Created topic {{name}}.', '已创建主题 {{name}}。'],
  retention: ['Retention', '消息保存时长'],
  changeRetention: ['Change retention', '修改保存时长'],
  retentionHelp: [
    'Messages beyond a limit are deleted, whether or not they were consumed.',
    '超出限制的消息会被删除，无论是否已消费。',
  ],
  maxAge: ['Maximum age', '最长保存时间'],
  maxAgeHelp: [
    'Such as 30m, 12h, 90d or unlimited. Leave it empty for the default of the broker.',
    '例如 30m、12h、90d 或 unlimited（不限制），留空表示使用 Broker 的默认值。',
  ],
  maxSize: ['Maximum size per broker group', '每个 Broker 组的最大容量'],
  maxSizeHelp: [
    'Such as 500MiB or 2GiB. Leave it empty for no limit.',
    '例如 500MiB 或 2GiB，留空表示不限制。',
  ],
  defaultAge: ['The default of the broker', 'Broker 的默认值'],
  noLimit: ['No limit', '不限制'],
  tooOld: ['Messages that are too old', '超过保存时间的消息'],
  excess: ['Beyond the size limit', '超出容量的部分'],
  purge: ['Purge', '清空'],
  purgeTitle: ['Purge {{name}}', '清空 {{name}}'],
  purgeHelp: [
    'This deletes messages for all consumer groups, and you cannot undo it. Pending delayed messages and transactions are kept.',
    '这将为所有消费者分组删除消息，且无法撤销。未到期的定时消息和未决事务会保留。',
  ],
  olderThan: ['Only messages older than', '仅删除早于此时长的消息'],
  olderThanHelp: [
    'Such as 2h. Leave it empty to delete all messages.',
    '例如 2h，留空表示删除所有消息。',
  ],
  willPurge: [
    '{{count}} message will be deleted.',
    '{{count}} messages will be deleted.',
    '将删除 {{count}} 条消息。',
  ],
  purged: [
    'Deleted {{count}} message.',
    'Deleted {{count}} messages.',
    '已删除 {{count}} 条消息。',
  ],
  notPurged: [
    '{{names}} is down and keeps its messages: purge again later.',
    '{{names}} 不可用，其消息未被删除，请稍后再次清空。',
  ],
  deleteHelp: [
    "This deletes the topic, its messages and all groups' offsets in it. You cannot undo it.",
    '这将删除该主题、其中的消息以及所有分组在其中的消费位点，且无法撤销。',
  ],
  deleted: ['Deleted topic {{name}}.', '已删除主题 {{name}}。'],
});

/** RocketMQ's permission bits in words. */
export function permissionText(bits: number): string {
  const key = `permission${bits}`;
  return t.has(key) ? t(key) : String(bits);
}
